import sys
import django
from django.conf import settings
from django.core.management import call_command
from django.db import close_old_connections, models
from requests_loop import repeat

SETTINGS

settings.configure(DATABASES=DATABASES, USE_TZ=True, INSTALLED_APPS=["django.contrib.contenttypes", "django.contrib.auth"])
django.setup()


class Order(models.Model):
    client = models.TextField()

    class Meta:
        app_label = "shop"
        db_table = "orders"


def request():
    close_old_connections()  # as Django does for each request
    order = Order.objects.create(client="django")
    assert order in list(Order.objects.filter(client="django").order_by("-id")[:6].iterator(chunk_size=2))


if "migrate" in sys.argv:
    call_command("migrate")
else:
    repeat(request)
