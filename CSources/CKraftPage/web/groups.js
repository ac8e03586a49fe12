// groups
