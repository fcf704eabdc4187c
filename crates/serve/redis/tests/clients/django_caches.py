"""Django's settings, which a process can have only once: both Redis backends, without options."""

from cluster import URLS
from django.conf import settings
from django.core.cache import caches

# Both write to the first address and read from the others.
settings.configure(
    CACHES={
        "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URLS},
        "django-redis": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URLS},
    }
)

BUILT_IN = caches["default"]
DJANGO_REDIS = caches["django-redis"]
