"""Django's cache, django-redis, Flask-Limiter and PHP's sessions, with default settings: PORT…"""

import shutil
import subprocess
import sys
import tempfile

import django
from django.conf import settings
from django.core.cache import caches
from flask import Flask
from flask_limiter import Limiter

urls = [f"redis://127.0.0.1:{port}" for port in sys.argv[1:]]
settings.configure(CACHES={
    "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": urls[0]},
    "other": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{urls[1]}/1"},
})
django.setup()
pages = {f"page:{number}": f"<p>{number}</p>" * 50 for number in range(5000)}
for cache in (caches["default"], caches["other"]):
    assert not cache.set_many(pages, 600) and cache.get_many(pages) == pages
    assert cache.add("count", 1) and not cache.add("count", 5) and cache.incr("count", 2) == 3
    assert cache.touch("count", 5) and cache.get_or_set("lazy", lambda: 7) == 7
    cache.delete_many(list(pages)[1000:])
    assert len(cache.get_many(pages)) == 1000
with caches["other"].lock("job", timeout=10):
    assert caches["other"].delete_pattern("page:*") == 1000
caches["other"].clear()
assert caches["other"].get("count") is None and caches["default"].get("page:0") == pages["page:0"]
print("summary: Django's cache and django-redis work")

statuses = []
for url in urls:
    app = Flask(__name__)
    Limiter(lambda: "ada", app=app, default_limits=["4 per hour"], storage_uri=url)
    app.add_url_rule("/", "home", lambda: "hello")
    statuses += [app.test_client().get("/").status_code for _ in range(2)]
assert statuses == [200] * 4 + [429] * 2, statuses
print("summary: Flask-Limiter counts over all nodes")

VISITS = """
for ($visit = 0; $visit < 20; $visit++) {
    session_id('ada');
    session_start() or exit(1);
    $count = $_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1;
    session_write_close();
}
echo $count;
"""
assert shutil.which("php"), "run: scripts/apt-install php-cli php-redis"
with tempfile.TemporaryDirectory() as folder:
    visitors = [
        subprocess.Popen([
            "php", "-d", "session.save_handler=redis", "-d", "redis.session.locking_enabled=1",
            "-d", f"session.save_path={url.replace('redis:', 'tcp:')}",
            "-d", "redis.session.lock_retries=-1", "-r", VISITS,
        ], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=folder)
        for url in urls
    ]
    counts = [visitor.communicate(timeout=100)[0] for visitor in visitors]
assert max(map(int, counts)) == 20 * len(urls), counts
print("summary: PHP's sessions with locking lose no visit")
