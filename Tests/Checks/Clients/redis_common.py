"""What the tests with redis-py share."""

import redis


def error(call, *arguments):
    try:
        call(*arguments)
    except redis.RedisError as problem:
        return f"{type(problem).__name__}: {problem}"
    raise AssertionError(f"no error for {arguments}")
