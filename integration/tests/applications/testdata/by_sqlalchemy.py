import sqlalchemy
from requests_loop import repeat

SETTINGS


def request():
    with engine.begin() as conn:
        key = conn.scalar(sqlalchemy.text("INSERT INTO orders (client) VALUES ('sqlalchemy') RETURNING id"))
        conn.execute(sqlalchemy.text("SELECT * FROM orders WHERE id = :id"), {"id": key}).one()


repeat(request)
