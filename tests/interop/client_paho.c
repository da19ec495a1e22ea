/*
 * A line-driven MQTT client on Paho for C, the synchronous half
 * (libpaho-mqtt-dev 1.3, MQTTClient). README.md has its options and the lines
 * that it reads and writes.
 *
 *   cc client_paho.c -o client_paho -lpaho-mqtt3cs
 */
#include "client_options.h"

#include <MQTTClient.h>
#include <poll.h>
#include <stdatomic.h>
#include <unistd.h>

static const unsigned long TIMEOUT_MS = 10000;
static const unsigned SESSION_SECONDS = 3600;
static atomic_bool lost;

static void on_lost(void *context, char *cause)
{
    (void)context;
    (void)cause;
    lost = true; /* the library forbids to connect again from here */
}

static int on_message(void *context, char *topic, int length,
                      MQTTClient_message *message)
{
    (void)context;
    (void)length;
    printf("message %s %d %d %.*s\n", topic, message->qos, message->retained,
           message->payloadlen, (char *)message->payload);
    MQTTClient_freeMessage(&message);
    MQTTClient_free(topic);
    return 1;
}

/* Callbacks start the library's thread. Over wss://, that thread can mistake a
 * TLS 1.3 session ticket for the answer to the WebSocket upgrade, and CONNECT
 * then goes out without a frame. Such a client polls instead. */
static bool uses_callbacks(const struct client_options *options)
{
    return strncmp(options->urls[0], "wss:", 4) != 0;
}

static void receive_all(MQTTClient mqtt)
{
    for (;;) {
        char *topic = NULL;
        int length = 0;
        MQTTClient_message *message = NULL;
        MQTTClient_receive(mqtt, &topic, &length, &message, 10);
        if (message == NULL) {
            break;
        }
        on_message(NULL, topic, length, message);
    }
    lost = !MQTTClient_isConnected(mqtt);
}

/* Connects to the first URL of the list that works. */
static int connect_now(MQTTClient mqtt, const struct client_options *options)
{
    MQTTClient_connectOptions connect = MQTTClient_connectOptions_initializer;
    MQTTClient_connectOptions connect5 = MQTTClient_connectOptions_initializer5;
    MQTTClient_willOptions will = MQTTClient_willOptions_initializer;
    MQTTClient_SSLOptions ssl = MQTTClient_SSLOptions_initializer;
    MQTTProperties properties = MQTTProperties_initializer;
    if (options->version == 5) {
        MQTTProperty expiry = {
            .identifier = MQTTPROPERTY_CODE_SESSION_EXPIRY_INTERVAL,
            .value.integer4 = options->clean ? 0 : SESSION_SECONDS};
        MQTTProperties_add(&properties, &expiry);
        connect = connect5;
        connect.cleanstart = options->clean;
    } else {
        connect.MQTTVersion = options->version;
        connect.cleansession = options->clean;
    }
    connect.connectTimeout = 5;
    connect.username = options->user;
    connect.password = options->password;
    if (options->url_count > 1) {
        connect.serverURIs = options->urls;
        connect.serverURIcount = options->url_count;
    }
    if (options->will_topic != NULL) {
        will.topicName = options->will_topic;
        will.message = options->will_message;
        will.qos = options->will_qos;
        connect.will = &will;
    }
    if (client_url_is_secure(options->urls[0])) {
        ssl.trustStore = options->ca;
        ssl.keyStore = options->cert;
        ssl.privateKey = options->key;
        ssl.verify = 1; /* the host's name, too */
        connect.ssl = &ssl;
    }
    int code;
    if (options->version == 5) {
        MQTTResponse response =
            MQTTClient_connect5(mqtt, &connect, &properties, NULL);
        code = (int)response.reasonCode;
        MQTTResponse_free(response);
        MQTTProperties_free(&properties);
    } else {
        code = MQTTClient_connect(mqtt, &connect);
    }
    if (code == MQTTCLIENT_SUCCESS && options->version == 5) {
        puts("connected ?"); /* this release tells only 3.1.1 clients */
    } else if (code == MQTTCLIENT_SUCCESS) {
        printf("connected %d\n", connect.returned.sessionPresent);
    }
    return code;
}

static void subscribe(MQTTClient mqtt, int version, char *rest)
{
    char *filter = client_word(&rest);
    int qos = client_number(rest);
    if (version == 5) {
        MQTTResponse response =
            MQTTClient_subscribe5(mqtt, filter, qos, NULL, NULL);
        qos = (int)response.reasonCode;
        MQTTResponse_free(response);
    } else {
        MQTTClient_subscribeMany(mqtt, 1, &filter, &qos);
    }
    printf("subscribed %d\n", qos); /* what was granted, or 128 and more */
}

static void publish(MQTTClient mqtt, int version, char *rest)
{
    char *topic = client_word(&rest);
    int qos = client_number(client_word(&rest));
    int retain = client_number(client_word(&rest));
    MQTTClient_deliveryToken token = 0;
    int code;
    if (version == 5) {
        MQTTResponse response = MQTTClient_publish5(
            mqtt, topic, (int)strlen(rest), rest, qos, retain, NULL, &token);
        code = (int)response.reasonCode;
        MQTTResponse_free(response);
    } else {
        code = MQTTClient_publish(mqtt, topic, (int)strlen(rest), rest, qos,
                                  retain, &token);
    }
    if (code == MQTTCLIENT_SUCCESS) {
        code = MQTTClient_waitForCompletion(mqtt, token, TIMEOUT_MS);
    }
    if (code == MQTTCLIENT_SUCCESS) {
        puts("published");
    } else {
        printf("failed %d\n", code);
    }
}

/* The next line from stdin without its end; "" while there is none yet. */
static char *next_line(char **buffer, size_t *size)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    static char nothing[1];
    if (poll(&input, 1, 100) == 0) {
        return nothing;
    }
    if (getline(buffer, size, stdin) < 0) {
        return NULL;
    }
    (*buffer)[strcspn(*buffer, "\n")] = '\0';
    return *buffer;
}

static void serve(MQTTClient mqtt, const struct client_options *options)
{
    char *buffer = NULL;
    size_t size = 0;
    for (;;) {
        if (!uses_callbacks(options)) {
            receive_all(mqtt);
        }
        if (atomic_exchange(&lost, false)) {
            puts("lost");
            while (connect_now(mqtt, options) != MQTTCLIENT_SUCCESS) {
                usleep(200000);
            }
        }
        char *rest = next_line(&buffer, &size);
        if (rest == NULL) {
            break;
        }
        const char *command = client_word(&rest);
        if (strcmp(command, "subscribe") == 0) {
            subscribe(mqtt, options->version, rest);
        } else if (strcmp(command, "publish") == 0) {
            publish(mqtt, options->version, rest);
        } else if (strcmp(command, "disconnect") == 0) {
            break;
        }
    }
    free(buffer);
}

int main(int argc, char **argv)
{
    struct client_options options = client_options_read(argc, argv);
    MQTTClient_createOptions create = MQTTClient_createOptions_initializer;
    MQTTClient mqtt;
    setvbuf(stdout, NULL, _IOLBF, 0);
    setvbuf(stdin, NULL, _IONBF, 0); /* poll() sees what is not read yet */
    create.MQTTVersion = options.version;
    if (MQTTClient_createWithOptions(&mqtt, options.urls[0], options.id,
                                     MQTTCLIENT_PERSISTENCE_NONE, NULL,
                                     &create) != MQTTCLIENT_SUCCESS) {
        return 1;
    }
    if (uses_callbacks(&options)) {
        MQTTClient_setCallbacks(mqtt, NULL, on_lost, on_message, NULL);
    }
    int code = connect_now(mqtt, &options);
    if (code != MQTTCLIENT_SUCCESS) {
        printf("refused %d\n", code);
        return 1;
    }
    serve(mqtt, &options);
    if (options.version == 5) {
        MQTTClient_disconnect5(mqtt, 1000, MQTTREASONCODE_SUCCESS, NULL);
    } else {
        MQTTClient_disconnect(mqtt, 1000);
    }
    puts("disconnected");
    MQTTClient_destroy(&mqtt);
    return 0;
}
