import psycopg
from requests_loop import repeat

SETTINGS


def request():
    with conn.transaction():
        key = conn.execute("INSERT INTO orders (client) VALUES (%s) RETURNING id", ["psycopg"]).fetchone()[0]
        assert conn.execute("SELECT * FROM orders WHERE id = %s", [key]).fetchone()[1] == "psycopg"


repeat(request)
