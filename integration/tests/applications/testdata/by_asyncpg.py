import asyncio
import asyncpg
from requests_loop import repeat


async def connect():
    SETTINGS
    return pool


async def request(pool):
    key = await pool.fetchval("INSERT INTO orders (client) VALUES ($1) RETURNING id", "asyncpg")
    assert (await pool.fetchrow("SELECT * FROM orders WHERE id = $1", key))["client"] == "asyncpg"


with asyncio.Runner() as runner:
    shared = runner.run(connect())
    repeat(lambda: runner.run(request(shared)))
