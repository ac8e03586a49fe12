// This module is empty. Package.swift uses it to have the engine compiled early.
