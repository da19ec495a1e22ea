/* A member of two shared groups. Paho for C acknowledges a message before it
 * calls on_message(), so no other member gets it if this program dies. Instead,
 * the library keeps it in a file until on_message() returns 1, and passes it to
 * the next process with the same client id in this directory.
 *
 * The library reads nothing during a job, so the program extends ack_timeout_s
 * for the jobs behind it. On SIGTERM or SIGINT it unsubscribes, finishes the
 * jobs that it was sent, and exits. Declare the groups, so that they keep their
 * messages when the last member has unsubscribed:
 *
 *     avocetctl queues set '$queue/jobs' prefetch=1 ack_timeout_s=30
 *     avocetctl queues set '$share/mail/orders/+' declared=true \
 *         prefetch=1 ack_timeout_s=30
 *     cc -pthread -o consumer consumer.c -lpaho-mqtt3c  (libpaho-mqtt-dev 1.3)
 *     ./consumer tcp://127.0.0.1:1883 worker-1 */
#include <MQTTClient.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    EXTEND_INTERVAL_S = 1, /* well below ack_timeout_s */
    /* The keep alive, and the longest wait for SUBACK or UNSUBACK. It must
     * exceed the time for all jobs that the program holds at once. */
    REPLY_TIMEOUT_S = 600,
    DISCONNECT_TIMEOUT_MS = 1000,
};

static atomic_bool working;

/* Replace this. In the example, the payload is a duration in seconds. */
static void work(const char *seconds)
{
    sleep((unsigned)strtoul(seconds, NULL, 10));
}

static int on_message(void *context, char *topic, int topic_length,
                      MQTTClient_message *message)
{
    char payload[256]; /* the message is not NUL-terminated */
    (void)context;
    (void)topic_length;
    snprintf(payload, sizeof payload, "%.*s", message->payloadlen,
             (const char *)message->payload);
    printf("begin %s %s\n", topic, payload);
    working = true;
    work(payload);
    working = false;
    printf("done %s %s\n", topic, payload);
    MQTTClient_freeMessage(&message);
    MQTTClient_free(topic);
    return 1;
}

static void *extend_jobs(void *client)
{
    for (;;) {
        sleep(EXTEND_INTERVAL_S);
        if (working) { /* empty: all jobs of this client */
            MQTTClient_publish(client, "$job/extend", 0, "", 0, 0, NULL);
        }
    }
    return NULL;
}

/* Returns false if the connection is lost first. */
static bool wait_for_signal(MQTTClient client, const sigset_t *signals)
{
    const struct timespec second = {.tv_sec = 1};
    while (MQTTClient_isConnected(client)) {
        if (sigtimedwait(signals, NULL, &second) > 0) {
            return true;
        }
    }
    return false;
}

int main(int argc, char **argv)
{
    char *filters[] = {"$queue/jobs", "$share/mail/orders/+"};
    int qos[] = {1, 1};
    MQTTClient client;
    pthread_t extender;
    sigset_t signals;
    MQTTClient_connectOptions how = MQTTClient_connectOptions_initializer;
    if (argc != 3) {
        fprintf(stderr, "usage: %s URL NAME\n", argv[0]);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL); /* new threads inherit this */
    how.cleansession = 0;
    how.keepAliveInterval = REPLY_TIMEOUT_S;
    if (MQTTClient_create(&client, argv[1], argv[2],
                          MQTTCLIENT_PERSISTENCE_DEFAULT,
                          ".") != MQTTCLIENT_SUCCESS ||
        MQTTClient_setCallbacks(client, NULL, NULL, on_message, NULL) !=
            MQTTCLIENT_SUCCESS ||
        MQTTClient_setCommandTimeout(client, REPLY_TIMEOUT_S * 1000UL) !=
            MQTTCLIENT_SUCCESS ||
        pthread_create(&extender, NULL, extend_jobs, client) != 0 ||
        MQTTClient_connect(client, &how) != MQTTCLIENT_SUCCESS ||
        MQTTClient_subscribeMany(client, 2, filters, qos) !=
            MQTTCLIENT_SUCCESS) {
        fprintf(stderr, "cannot connect and subscribe at %s\n", argv[1]);
        return 1;
    }
    /* Jobs can precede SUBACK; a signal during those takes effect only here.
     * UNSUBACK follows the last job, so all jobs are done when it is read. */
    if (!wait_for_signal(client, &signals) ||
        MQTTClient_unsubscribeMany(client, 2, filters) != MQTTCLIENT_SUCCESS) {
        return 1; /* let a supervisor restart the program */
    }
    MQTTClient_disconnect(client, DISCONNECT_TIMEOUT_MS);
    return 0;
}
