"""What a run can do. Each module adds its functions to ACTIONS with @action."""
import collections

Action = collections.namedtuple("Action", "perform weight routes")
ACTIONS = []


def action(weight, *routes):
    """Registers perform(world). A run performs it about `weight` times. `routes` are the HTTP
    routes that it stands for in the coverage check."""
    def register(perform):
        ACTIONS.append(Action(perform, weight, routes))
        return perform
    return register
