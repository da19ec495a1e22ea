/* A subscriber on Paho for C: synchronous with -DSYNCHRONOUS, and otherwise
 * asynchronous. It prints each payload.
 *
 *   paho ID VERSION KIND URL... */
#include <MQTTAsync.h>
#include <MQTTClient.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#ifdef SYNCHRONOUS
#define PAHO(name) MQTTClient_##name
#else
#define PAHO(name) MQTTAsync_##name
#endif

static int on_message(void *client, char *topic, int length,
                      PAHO(message) * message)
{
    dprintf(STDOUT_FILENO, "%.*s\n", message->payloadlen,
            (char *)message->payload);
    PAHO(freeMessage)(&message);
    PAHO(free)(topic);
    return 1;
}

#ifdef SYNCHRONOUS
/* This half of the library has no automatic reconnect. */
static void run(void *client, MQTTClient_connectOptions *options)
{
    for (;; sleep(1)) {
        if (MQTTClient_isConnected(client)) {
            continue;
        }
        if (options->MQTTVersion == MQTTVERSION_5) {
            MQTTResponse_free(MQTTClient_connect5(client, options, NULL, NULL));
            MQTTResponse_free(
                MQTTClient_subscribe5(client, "orders/#", 1, NULL, NULL));
        } else if (MQTTClient_connect(client, options) == MQTTCLIENT_SUCCESS) {
            MQTTClient_subscribe(client, "orders/#", 1);
        }
    }
}
#else
static void on_connected(void *client, char *cause)
{
    MQTTAsync_subscribe(client, "orders/#", 1, NULL);
}

static void run(void *client, MQTTAsync_connectOptions *options)
{
    options->automaticReconnect = 1;
    MQTTAsync_setConnected(client, client, on_connected);
    MQTTAsync_connect(client, options);
    pause();
}
#endif

int main(int argc, char **argv)
{
    PAHO(createOptions) create = PAHO(createOptions_initializer);
    PAHO(connectOptions) options = PAHO(connectOptions_initializer);
    PAHO(willOptions) will = PAHO(willOptions_initializer);
    options.cleansession = strcmp(argv[3], "session") != 0;
    if (strcmp(argv[2], "5") == 0) {
        create.MQTTVersion = MQTTVERSION_5;
        options = (PAHO(connectOptions))PAHO(connectOptions_initializer5);
    }
    will.topicName = "gone";
    will.message = argv[1];
    options.will = strcmp(argv[3], "will") == 0 ? &will : NULL;
    options.serverURIs = argv + 4;
    options.serverURIcount = argc - 4;
    void *client = NULL;
    if (PAHO(createWithOptions)(&client, argv[4], argv[1],
                                MQTTCLIENT_PERSISTENCE_NONE, NULL,
                                &create) != 0) {
        return 1;
    }
    PAHO(setCallbacks)(client, client, NULL, on_message, NULL);
    run(client, &options);
}
