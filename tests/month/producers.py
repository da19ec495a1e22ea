"""The README's shop and a fleet of devices. They check each answer, and note what they are owed."""
import collections
import itertools

import system_modules  # noqa: F401
from testlib.clock import DAY, MINUTE
from testlib.step_case import MALFORMED, NOT_PENDING, pairs, step

TIMEOUT_S = 15 * MINUTE
# Payment providers repeat a webhook for days. A name is remembered for seven.
REPEATS_S = 6 * DAY
DEVICES = 20


def verdict(answer):
    """The result of a publish, in the words of the guide to order time-outs."""
    if answer.reason < 0x80:
        return "duplicate" if pairs(duplicate="true") in answer.body else "accepted"
    for state in ("fired", "settled", "cancelled", "unknown"):
        if answer.reason == NOT_PENDING and pairs(timeout_state=state) in answer.body:
            return state
    if answer.reason == MALFORMED and pairs(timeout_state="settled") in answer.body:
        return "refused as settled"
    return f"refused ({answer.body!r})"


Order = collections.namedtuple("Order", "number placed_at paid")


class Shop:
    def __init__(self, month, outcomes, invoices):
        self.month, self.outcomes, self.invoices = month, outcomes, invoices
        self.usernames = ["shop"]  # the last one is in use
        self.numbers = itertools.count(1)
        self.orders = []
        self.period = 0
        self.subscribed = False

    def connection(self):
        return self.month.deployment.connection(username=self.usernames[-1])

    def has_old_node(self):
        return any(node.program for node in self.month.deployment.nodes)

    def expect(self, expected, what, answer):
        if verdict(answer) != expected:
            self.month.fail(f"{what} is {verdict(answer)}, not {expected}")

    def schedule(self, client, number):
        return step(client, f"$delayed/15m;id=order-{number};once/shop/close", f"{number} closed")

    def pay(self, client, number):
        return step(client, "shop/paid", f"{number} paid", dedup_id=f"payment-{number}",
                    delayed_cancel=f"order-{number}")

    def sell(self, count):
        """Two thirds of the customers pay at once. The others' orders must be closed."""
        with self.connection() as client:
            for number in itertools.islice(self.numbers, count):
                paid = number % 3 != 0
                self.orders.append(Order(number, self.month.clock.now(), paid))
                self.outcomes.owed.add(f"{number} {'paid' if paid else 'closed'}")
                self.expect("accepted", f"order {number}", self.schedule(client, number))
                if paid:
                    self.expect("accepted", f"payment {number}", self.pay(client, number))
                    invoice = f"invoice {number}"
                    self.expect("accepted", invoice, step(client, "billing/new", invoice))
                    self.invoices.owed.add(invoice)

    def repeat_webhooks(self):
        """The oldest and the newest orders arrive again, each with a repeated or late payment."""
        now = self.month.clock.now()
        ended = [order for order in self.orders
                 if TIMEOUT_S + MINUTE < now - order.placed_at < REPEATS_S]
        with self.connection() as client:
            for number, _, paid in ended[:3] + ended[-3:]:
                self.expect("duplicate", f"the repeat of order {number}",
                            self.schedule(client, number))
                if paid and not self.has_old_node():
                    careless = step(client, f"$delayed/15m;id=order-{number}/shop/close", "closed")
                    self.expect("refused as settled", f"order {number} without once", careless)
                self.expect("duplicate" if paid else "fired", f"a later payment of order {number}",
                            self.pay(client, number))

    def pay_period(self, client):
        return step(client, "shop/paid", f"period {self.period} paid",
                    dedup_id=f"period-{self.period}", delayed_cancel="subscription-1")

    def renew_subscription(self):
        """One name serves for every period. Before each payment, the previous one arrives again."""
        if self.has_old_node():
            return  # before the upgrade, a reused name forgets its payment
        with self.connection() as client:
            if self.period > 0:
                self.expect("duplicate", f"the repeated payment of period {self.period}",
                            self.pay_period(client))
            if self.subscribed:
                self.period += 1
                self.expect("accepted", f"the payment of period {self.period}",
                            self.pay_period(client))
                self.outcomes.owed.add(f"period {self.period} paid")
            self.expect("accepted", "the subscription's time-out",
                        step(client, "$delayed/10d;id=subscription-1;once=false/shop/close",
                             "lapsed"))
        self.subscribed = True


class Fleet:
    """MQTT 3.1.1 devices with persistent sessions. Each wakes up, takes its commands, sends a
    reading, and sleeps again. Device 0 sleeps through the whole month."""

    def __init__(self, month, readings):
        self.month, self.readings = month, readings
        self.numbers = itertools.count(1)
        self.commands = [[] for _ in range(DEVICES)]
        for device in range(DEVICES):
            with self.connection(device) as client:
                client.subscribe(f"devices/{device}", 1)

    def connection(self, device):
        return self.month.deployment.connection(f"device-{device}", version=4, clean=False,
                                                username="fleet")

    def command(self, devices):
        with self.month.deployment.connection(username="fleet") as client:
            for device in devices:
                command = b"command %d" % next(self.numbers)
                if step(client, f"devices/{device}", command).reason != 0:
                    self.month.fail(f"a command for device {device} is not accepted")
                self.commands[device].append(command)

    def wake(self, device):
        expected, self.commands[device] = self.commands[device], []
        with self.connection(device) as client:
            received = []
            while len(received) < len(expected) and (message := client.message()):
                received.append(message.payload)
            if received != expected or not client.connack.present:
                self.month.fail(f"device {device} got {received} instead of {expected}")
            reading = f"reading {next(self.numbers)}"
            step(client, f"readings/{device}", reading)
            self.readings.owed.add(reading)
