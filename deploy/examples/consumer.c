/* A member of two shared groups. Paho for C acknowledges a message before it
 * calls on_message(), so no other member gets it if this program dies. Instead,
 * the library keeps it in a file until on_message() returns 1, and passes it to
 * the next process with the same client id in this directory.
 *
 *     cc -o consumer consumer.c -lpaho-mqtt3c          (libpaho-mqtt-dev 1.3)
 *     ./consumer tcp://127.0.0.1:1883 worker-1 */
#include <MQTTClient.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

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
    work(payload);
    printf("done %s %s\n", topic, payload);
    MQTTClient_freeMessage(&message);
    MQTTClient_free(topic);
    return 1;
}

int main(int argc, char **argv)
{
    char *filters[] = {"$queue/jobs", "$share/mail/orders/+"};
    int qos[] = {1, 1};
    MQTTClient client;
    MQTTClient_connectOptions how = MQTTClient_connectOptions_initializer;
    if (argc != 3) {
        fprintf(stderr, "usage: %s URL NAME\n", argv[0]);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    how.cleansession = 0;
    if (MQTTClient_create(&client, argv[1], argv[2],
                          MQTTCLIENT_PERSISTENCE_DEFAULT,
                          ".") != MQTTCLIENT_SUCCESS ||
        MQTTClient_setCallbacks(client, NULL, NULL, on_message, NULL) !=
            MQTTCLIENT_SUCCESS ||
        MQTTClient_connect(client, &how) != MQTTCLIENT_SUCCESS ||
        MQTTClient_subscribeMany(client, 2, filters, qos) !=
            MQTTCLIENT_SUCCESS) {
        fprintf(stderr, "%s does not take us\n", argv[1]);
        return 1;
    }
    while (MQTTClient_isConnected(client)) {
        sleep(1);
    }
    return 1; /* let a supervisor restart the program */
}
