"""What happens in an ordinary month, and the calendar that a seed draws from it.

An event takes the Month. It must raise no warning, unless it tells the operator to expect one."""
import collections

import system_modules  # noqa: F401
from harness import wait_until
from month import FRIDAY
from testlib.clock import HOUR, MINUTE, PATIENCE_S
from testlib.releases import NEW_LEVEL, level

ABANDONED = "queue_abandoned"
TIMED_OUT = 27  # the exit status of mosquitto_sub -W


def any_service(month):
    return month.random.choice(month.present())


def weekend(month):
    """The shop's workers are scaled to zero, and so are most of the others."""
    for service in month.present():
        if service is month.outcomes or month.random.random() < 0.7:
            month.send_away(service, 3)


def holiday(month):
    """An undeclared queue becomes a leftover in this time. It keeps its jobs, with no warning."""
    month.send_away(month.random.choice([month.outcomes, month.readings]), 10)


def pause_overnight(month):
    service = any_service(month)
    service.wait_until_idle()
    month.deployment.shell(f"avocetctl queues pause '{service.subscription}'")
    service.paused = True
    month.send_away(service, 1)


def end_abandoned(month, subscription, action):
    month.wait_until_idle()
    month.clock.advance(10 * MINUTE)
    month.operator.confirm(f"{ABANDONED}/{subscription}", action)


def deploy(month, service, **changes):
    """Jobs arrive between the old workers' end and the new ones' start."""
    month.log(f"{service.name} gets {changes}")
    before = service.subscription
    service.stop()
    month.trade()
    vars(service).update(changes)
    service.start()
    month.trade()
    if service.subscription != before:
        end_abandoned(month, before, f"move '{before}' '{service.subscription}'")


def deploy_with_another_filter(month):
    service = any_service(month)
    deploy(month, service, filter=service.name + ("/#" if "+" in service.filter else "/+"))


def deploy_with_other_names(month):
    """All client ids change, and so does the name of the library's group."""
    for service in month.present():
        deploy(month, service, revision=service.revision + 1)


def deploy_with_other_logins(month):
    for service in month.present():
        deploy(month, service, username=f"{service.name}-worker-{month.day}")


def shop_gets_another_login(month):
    """As the guide says, one tenant joins the logins, so that they share their time-outs."""
    logins = month.shop.usernames
    logins.append(f"shop-{month.day}")
    month.deployment.shell(f"avocetctl tenants set shop users={','.join(logins)} shared_names=true")


def deploy_with_a_bug(month):
    """Invoices fail until the deploy is reverted."""
    if month.billing in month.return_days:
        month.bring_back(month.billing)
    month.billing.broken = True
    month.trade()
    month.wait_until_idle()
    month.billing.broken = False
    month.operator.expect("dead_letters", month.billing.subscription)


def mosquitto_sub(month, arguments):
    port = month.deployment.any_node().mqtt
    done = month.deployment.shell(
        f"mosquitto_sub -h 127.0.0.1 -p {port} -u colleague {arguments}", check=False)
    assert done.returncode in (0, TIMED_OUT), done
    return done.stdout.splitlines()


def colleague_looks_at_all_queues(month):
    mosquitto_sub(month, "-t '$queue/#' -W 2")
    month.trade()
    end_abandoned(month, "$queue/#", "delete '$queue/#'")


def colleague_looks_at_all_topics(month):
    mosquitto_sub(month, "-t '#' -q 1 -W 1")
    month.trade()


def colleague_takes_one_job(month):
    """At QoS 0, from a backlog. The printed job counts as done, and no other may be missing.
    A declared queue gives it none."""
    service = any_service(month)
    service.stop()
    month.trade()
    if month.deployment.group(service.subscription)["policy"]["declared"]:
        assert not mosquitto_sub(month, f"-t '{service.subscription}' -C 1 -W 1")
    else:
        job, = mosquitto_sub(month, f"-t '{service.subscription}' -C 1 -W 20")
        service.record(job)
        month.operator.await_warning("group_qos0", service.subscription)
    service.start()
    month.wait(2 * MINUTE)


def restart(month, node):
    """Business goes on while the node is down."""
    month.clock.settle()
    month.trade()
    month.operator.look()
    node.start()
    node.wait_serving(PATIENCE_S)
    month.wait_until_idle()


def rolling_restart(month):
    for node in month.deployment.nodes:
        assert node.terminate(PATIENCE_S) == 0
        restart(month, node)


def leader_crashes(month):
    leader = month.deployment.leader()
    leader.kill()
    month.deployment.leader()
    restart(month, leader)


def upgrade(month):
    """One queue waits through it without workers."""
    month.send_away(any_service(month), 1)
    for node in month.deployment.nodes:
        assert node.terminate(PATIENCE_S) == 0
        month.deployment.install(node)
        restart(month, node)
    for node in month.deployment.nodes:
        wait_until(lambda n=node: level(n) == NEW_LEVEL, PATIENCE_S, "the new feature level")


def cluster_stops_for_two_hours(month):
    """The workers stop first and start last."""
    services = month.present()
    for service in services:
        service.stop()
    month.trade()
    month.wait_until_idle()
    month.deployment.stop()
    month.clock.jump(2 * HOUR)
    month.deployment.start()
    month.clock.settle()
    for service in services:
        service.start()


EVENTS = (pause_overnight, deploy_with_another_filter, deploy_with_other_names,
          deploy_with_other_logins, shop_gets_another_login, deploy_with_a_bug,
          colleague_looks_at_all_queues, colleague_looks_at_all_topics, colleague_takes_one_job,
          rolling_restart, leader_crashes, cluster_stops_for_two_hours)

Day = collections.namedtuple("Day", "events evening_events")


def draw_calendar(random, days, with_upgrade):
    """One event for each working day, and each kind at least once. An upgrade comes within the
    first days, so that this build meets every event."""
    calendar = [Day([], [weekend] if day % 7 == FRIDAY else []) for day in range(days)]
    working_days = [day for day in range(days) if day % 7 <= FRIDAY]
    if with_upgrade:
        upgrade_day = random.randint(1, 3)
        calendar[upgrade_day].events.append(upgrade)
        del working_days[:upgrade_day + 1]
    events = [*EVENTS, *random.choices(EVENTS, k=len(working_days) - len(EVENTS))]
    random.shuffle(events)
    for day, event in zip(working_days, events):
        calendar[day].events.append(event)
    calendar[random.randrange(FRIDAY, days - 10, 7)].evening_events.insert(0, holiday)
    return calendar
