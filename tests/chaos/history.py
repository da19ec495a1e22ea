"""What clients did and saw, as lines `TIME KIND WORDS...`, TIME in microseconds
of CLOCK_MONOTONIC. An operation has a line before it is sent and one when it is
answered; one without the second has an unknown result. MESSAGE is
`producer:sequence`.

    e PRODUCER RECEIVER QOS in-order|any-order|perhaps
                                   RECEIVER is subscribed: from here on it must
                                   (perhaps: may) get what PRODUCER publishes
    s CLIENT MESSAGE               sent for the first time
    z MESSAGE                      sent again after a reconnect
    a MESSAGE REASON               PUBACK or PUBREC
    b MESSAGE                      a will, which is due now
    v MESSAGE always|expired|calm|perhaps
                                   void: must never arrive (expired: unless its
                                   delivery may have begun before; calm: unless
                                   there was a fault when this was settled)
    r RECEIVER CONNECTION MESSAGE DUP ID
                                   received; RECEIVER is `group/member` in groups
    o CLIENT CONNECTION MESSAGE    received by a connection that was taken over
    c CLIENT CONNECTION NODE       CONNECT sent
    k CLIENT CONNECTION REASON PRESENT FOREKNOWN
                                   CONNACK; FOREKNOWN: what PRESENT must be, or ?
    x CLIENT CONNECTION REASON     connection over (DISCONNECT's reason, or -)
    y CLIENT CONNECTION REASON SINCE
                                   the end of one that was left to be taken over
    d MESSAGE MS                   it is delayed by so much
    u CLIENT CONNECTION ~|+|?|-    SUBSCRIBE, its answer; UNSUBSCRIBE, its answer
    w MESSAGE KEY set|delete       the message writes a retained one
    g READ KEY                     a read of it begins
    h READ MESSAGE|-               and ends
    j CONSUMER MESSAGE             a job is acknowledged with success
    i MESSAGE                      a step's input or time-out is acknowledged
    f MESSAGE REASON               a step is refused with 0x80 or 0x97
    p MESSAGE paid|closed          what the answer to its payment says
    l MESSAGE TOPIC JOB            it is in the last queue, under this job id
    n READER OFFSET TOPIC|-        a stream gets a new reader, perhaps with a filter
    m READER MESSAGE TS|-          received from the stream; `reader/member` in groups
    H NAME NODE GET|DELETE pending|absent|refused|unknown|STATUS
                                   what an HTTP request found of a time-out
    q stop|go                      the slow readers do not read; they do again
    t MICROSECONDS                 how late the clients' own clock was
    ! SENTENCE                     the client itself saw what must not be

Faults are in `faults`, what the run itself saw in `observed`, both JSON."""
import gzip
import os
import time


def now():
    return time.monotonic_ns() // 1000


class History:
    def __init__(self, path):
        self.file = open(path, "w")
        self.lines = []
        self.write = self.lines.append

    def flush(self):
        if self.lines:
            self.file.write("\n".join(self.lines) + "\n")
            self.lines.clear()
        self.file.flush()

    def close(self):
        self.flush()
        self.file.close()


def read(path):
    """That of a round which was judged is compressed."""
    with open(path) if os.path.exists(path) else gzip.open(path + ".gz",
                                                           "rt") as f:
        for line in f:
            if not line.endswith("\n"):
                return  # its writer was killed
            words = line.split()
            yield int(words[0]), words[1], words[2:]
