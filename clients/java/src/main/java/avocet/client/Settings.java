package avocet.client;

import com.hivemq.client.mqtt.MqttClientSslConfig;
import java.util.List;
import java.util.concurrent.Callable;

/** A client's options, as ClientBuilder has checked them. Callback and hook can be null. */
record Settings(List<Address> addresses, Callable<Credentials> credentials, MqttClientSslConfig tls,
    long timeoutMs, int keepAliveS, long maxPendingBytes, Hook around, Codec codec) {}
