"""Runs Django's migrations on one table while it writes rows.

Usage: migrate.py ENGINE PORT USER DATABASE. After each migration, it prints its name, and waits for a line of input.
"""

import contextlib
import datetime
import decimal
import random
import sys
import threading
import time
import uuid

import django
import pymysql
from django.conf import settings
from django.db import DatabaseError, connection, migrations, models
from django.db.migrations.state import ProjectState

ENGINE, PORT, USER, DATABASE = sys.argv[1:]
pymysql.install_as_MySQLdb()
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends." + ENGINE, "HOST": "127.0.0.1", "PORT": PORT, "USER": USER, "NAME": DATABASE}},
    TIME_ZONE="UTC",
)
django.setup()
chance = random.Random(1)
UNTOUCHED = 10  # these rows get their later columns only from the migrations


def add(name: str, field: models.Field, **options: bool) -> migrations.AddField:
    return migrations.AddField("item", name, field, **options)


def alter(name: str, field: models.Field) -> migrations.AlterField:
    return migrations.AlterField("item", name, field)


def tags() -> migrations.RunSQL | migrations.AddField:
    if ENGINE == "postgresql":
        return migrations.RunSQL("ALTER TABLE shop_item ADD tags varchar[] DEFAULT '{}' NOT NULL")
    return add("tags", models.JSONField(default=list))


COLUMNS = [
    ("id", models.AutoField(primary_key=True)),
    ("name", models.CharField(max_length=20)),
    ("price", models.DecimalField(max_digits=8, decimal_places=2)),
    ("stock", models.IntegerField()),
    ("shelf", models.SmallIntegerField()),
    ("note", models.CharField(max_length=20, null=True)),
    ("legacy", models.IntegerField()),
]
MOMENT = datetime.datetime(2024, 2, 29, 12, 0, 1, 500, datetime.UTC)
MIGRATIONS = {
    "create": [migrations.CreateModel("item", COLUMNS)],
    "add a boolean": [add("active", models.BooleanField(default=True))],
    "add a string": [add("state", models.CharField(max_length=20, default="it's new"))],
    "add a blank text": [add("body", models.TextField(blank=True))],
    "add a nullable number": [add("weight", models.IntegerField(null=True))],
    "add a nullable number with a default": [add("score", models.IntegerField(null=True, default=5))],
    "add a time with a one-off default": [add("created", models.DateTimeField(default=MOMENT), preserve_default=False)],
    "add a decimal": [add("tax", models.DecimalField(max_digits=5, decimal_places=2, default=decimal.Decimal("7.5")))],
    "add JSON": [add("extra", models.JSONField(default=dict))],
    "add a UUID": [add("token", models.UUIDField(default=uuid.uuid4))],
    "add a database default": [add("level", models.IntegerField(db_default=3))],
    "add a list": [tags()],
    "add a foreign key": [add("parent", models.ForeignKey("shop.item", models.DO_NOTHING, null=True))],
    "lengthen a string": [alter("name", models.CharField(max_length=200))],
    "turn a string into text": [alter("name", models.TextField())],
    "widen an integer": [alter("stock", models.BigIntegerField())],
    "widen a decimal": [alter("price", models.DecimalField(max_digits=12, decimal_places=4))],
    "add one column and widen another": [add("sold", models.BooleanField(default=False)), alter("shelf", models.IntegerField())],
    "allow null": [alter("stock", models.BigIntegerField(null=True))],
    "allow null in an added column": [alter("active", models.BooleanField(null=True))],
    "drop a column": [migrations.RemoveField("item", "legacy")],
    "add an index": [migrations.AddIndex("item", models.Index(fields=["shelf"], name="by_shelf"))],
    "forbid null": [alter("note", models.CharField(max_length=20, default="none"))],
    "rename": [migrations.RenameField("item", "weight", "grams")],
}


def value_of(field: models.Field, nulls: bool) -> object:
    """Returns a value that needs all of the field's room."""
    if field.null and nulls and chance.random() < 0.4:
        return None
    return {
        "BooleanField": lambda: chance.random() < 0.5,
        "CharField": lambda: chance.choice("aé") * field.max_length,
        "TextField": lambda: chance.choice("aé") * 300,
        "SmallIntegerField": lambda: chance.getrandbits(15),
        "IntegerField": lambda: chance.getrandbits(31),
        "BigIntegerField": lambda: chance.getrandbits(63),
        "DecimalField": lambda: decimal.Decimal(chance.randrange(10**field.max_digits)).scaleb(-field.decimal_places),
        "DateTimeField": lambda: MOMENT + datetime.timedelta(microseconds=chance.getrandbits(40)),
        "JSONField": lambda: {"n": chance.getrandbits(8)},
        "UUIDField": uuid.uuid4,
        "ForeignKey": lambda: 1,
    }[field.get_internal_type()]()


def write(model: type[models.Model], nulls: bool = True) -> None:
    def values() -> dict[str, object]:
        return {f.attname: value_of(f, nulls) for f in model._meta.fields if not f.primary_key}

    last = model.objects.create(**values()).pk
    if last > UNTOUCHED:
        model.objects.filter(pk=chance.randint(UNTOUCHED + 1, last)).update(**values())
        model.objects.filter(pk=chance.randint(UNTOUCHED + 1, 2 * last)).delete()


def write_until(done: threading.Event, model: type[models.Model], nulls: bool) -> None:
    while not done.wait(0.002):
        with contextlib.suppress(DatabaseError):  # the old model stops fitting the table
            write(model, nulls)
    connection.close()


def main() -> None:
    state, model = ProjectState(), None
    for name, operations in MIGRATIONS.items():
        done = threading.Event()
        writer = threading.Thread(target=write_until, args=(done, model, name != "forbid null"), daemon=True)
        if model:
            writer.start()
            time.sleep(0.02)
        migration = migrations.Migration(name, "shop")
        migration.operations = operations
        with connection.schema_editor() as editor:
            state = migration.apply(state, editor)
        done.set()
        if model:
            writer.join()
        model = state.apps.get_model("shop", "item")
        for _ in range(UNTOUCHED):
            write(model)
        print(name, flush=True)
        sys.stdin.readline()


main()
