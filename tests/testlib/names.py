"""Ends many named time-outs quickly."""
import mqtt

BATCH = 1000
PUBACK_BYTES = 4
PATIENCE_S = 60


def end_names(node, numbers):
    """Schedules and cancels order-N for each of the numbers."""
    def packets(n):
        head = mqtt.text(f"$delayed/900;id=order-{n}/close") + b"\0\1"
        return mqtt.packet(mqtt.PUBLISH, 2, head + b"x") + mqtt.packet(mqtt.PUBLISH, 2, head)

    client = mqtt.Client(node.mqtt, version=4, keepalive=0, timeout=PATIENCE_S)
    try:
        with client.sock.makefile("rb") as answers:
            for at in range(0, len(numbers), BATCH):
                batch = numbers[at:at + BATCH]
                client.send(b"".join(map(packets, batch)))
                size = 2 * PUBACK_BYTES * len(batch)
                assert len(answers.read(size)) == size, "the node has closed the connection"
    finally:
        client.close()
