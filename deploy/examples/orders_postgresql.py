#!/usr/bin/env python3
"""Time-outs for orders that are stored in PostgreSQL, in two variants.
See guides/orders-in-postgresql.md.

    orders_postgresql.py place ORDER SECONDS     schedule the time-out, then commit
    orders_postgresql.py enqueue ORDER SECONDS   commit it to the outbox instead
    orders_postgresql.py relay                   pass the outbox on to Avocet
    orders_postgresql.py pay ORDER PAYMENT       print "paid", "refund" or "unknown"

It needs psycopg, and reads DATABASE_URL, AVOCET_URL, AVOCET_KEY (NAME:SECRET)."""
import base64
import datetime
import http.client
import json
import os
import sys
import time
import urllib.request
from typing import Any

import psycopg

Database = psycopg.Connection[Any]
SECONDS_MAX = 3650 * 86400


def schedule(order: int, **when: object) -> None:
    """Raises an exception unless Avocet has stored the time-out. A repeat is harmless."""
    body: dict[str, object] = {"topic": f"orders/{order}/close", "payload": "not paid", **when}
    login = base64.b64encode(os.environ["AVOCET_KEY"].encode()).decode()
    request = urllib.request.Request(
        f"{os.environ['AVOCET_URL']}/api/v5/mqtt/delayed/names/order-{order}",
        json.dumps(body).encode(), method="PUT",
        headers={"Authorization": f"Basic {login}", "Content-Type": "application/json"})
    urllib.request.urlopen(request, timeout=10).close()


def place(db: Database, order: int, seconds: int) -> None:
    with db.transaction():
        db.execute("SELECT pg_advisory_xact_lock(%s)", [order])
        db.execute("INSERT INTO orders (id) VALUES (%s)", [order])
        schedule(order, delay_s=seconds)


def enqueue(db: Database, order: int, seconds: int) -> None:
    if not 0 <= seconds <= SECONDS_MAX:  # A row that Avocet refuses would block the relay.
        raise ValueError(f"the time-out must be 0 to {SECONDS_MAX} seconds, not {seconds}")
    with db.transaction():
        db.execute("INSERT INTO orders (id) VALUES (%s)", [order])
        db.execute("INSERT INTO outbox VALUES (%s, now() + %s)",
                   [order, datetime.timedelta(seconds=seconds)])


def relay_batch(db: Database) -> int:
    """Returns the number of rows. They leave the outbox only if all of them were scheduled."""
    with db.transaction():
        rows = db.execute("""DELETE FROM outbox WHERE order_id IN (
                                 SELECT order_id FROM outbox LIMIT 100 FOR UPDATE SKIP LOCKED)
                             RETURNING order_id, due_at""").fetchall()
        for order, due_at in rows:
            schedule(order, due_at=due_at.isoformat(), dedup_id=f"outbox-{order}")
    return len(rows)


def relay(db: Database) -> None:
    while True:
        try:
            if relay_batch(db) > 0:
                continue
        except (OSError, http.client.HTTPException) as error:
            print(f"scheduling failed and will be repeated: {error}", file=sys.stderr)
        time.sleep(0.5)


def pay(db: Database, order: int, payment: str) -> str:
    db.execute("UPDATE orders SET state = 'paid', payment = %s WHERE id = %s AND state = 'open'",
               [payment, order])
    row = db.execute("SELECT payment FROM orders WHERE id = %s AND state <> 'open'",
                     [order]).fetchone()
    if row is None:
        return "unknown"  # The order may not be committed yet, so the caller repeats it later.
    return "paid" if row[0] == payment else "refund"


def main() -> None:
    with psycopg.connect(os.environ.get("DATABASE_URL", ""), autocommit=True) as db:
        match sys.argv[1:]:
            case ["place", order, seconds]:
                place(db, int(order), int(seconds))
            case ["enqueue", order, seconds]:
                enqueue(db, int(order), int(seconds))
            case ["relay"]:
                relay(db)
            case ["pay", order, payment]:
                print(pay(db, int(order), payment))
            case _:
                sys.exit(__doc__)


if __name__ == "__main__":
    main()
