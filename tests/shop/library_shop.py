"""The shop on the Python library: library_shop.py worker|front LEDGER URL..."""
import sys
import time

import avocet_client


def handle(job):
    time.sleep(0.05)
    with open(sys.argv[2], "a") as ledger:
        ledger.write(f"{int(job.data['id'])} {job.topic.split('/')[2]}\n")


avocet = avocet_client.Client(sys.argv[3:])
if sys.argv[1] == "worker":
    avocet.work("orders/+/+", handle, concurrency=2)
    sys.exit(avocet.run())
for verb, n, value in map(str.split, sys.stdin):
    print(avocet.settle(f"order-{n}", f"orders/{n}/paid", {"id": n}, dedup_id=value)
          if verb == "pay"
          else avocet.schedule(f"order-{n}", f"orders/{n}/close", {"id": n}, delay=value))
