/* What other threads of this room post to the cluster thread's inbox. */
#ifndef CLUSTER_MESSAGE_H
#define CLUSTER_MESSAGE_H

enum cluster_message {
    CLUSTER_LOG_DONE,      /* struct log_done (log/writer.h) */
    CLUSTER_LOG_READ,      /* struct log_read (log/reader.h) */
    CLUSTER_STREAM_ENDED,  /* struct snapshot_stream (snapshot/stream.h) */
    CLUSTER_RECEIVE_ENDED, /* struct snapshot_receive (snapshot/receive.h) */
    CLUSTER_ARRIVED,       /* struct gate_arrival (gate.h) */
};

#endif
