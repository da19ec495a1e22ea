// Prints the messages that Dapr's MQTT component delivers. It subscribes a second after it has
// connected, like a sidecar that waits for its application. A payload that begins with "flaky"
// fails the first time.
//
//	subscriber PORT SUBSCRIPTION CLEAN_SESSION
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	mqtt "github.com/dapr/components-contrib/pubsub/mqtt3"
	"github.com/dapr/kit/logger"
)

func main() {
	var seen sync.Map
	handle := func(_ context.Context, message *pubsub.NewMessage) error {
		payload := string(message.Data)
		time.Sleep(50 * time.Millisecond)
		if _, again := seen.LoadOrStore(payload, true); !again && strings.HasPrefix(payload, "flaky") {
			return errors.New("first attempt")
		}
		_, err := fmt.Println("done", payload)
		return err
	}
	settings := metadata.Base{Properties: map[string]string{
		"url":          "tcp://127.0.0.1:" + os.Args[1],
		"consumerID":   "replica",
		"cleanSession": os.Args[3],
		"qos":          "1",
	}}
	ctx := context.Background()
	component := mqtt.NewMQTTPubSub(logger.NewLogger("subscriber"))
	if err := component.Init(ctx, pubsub.Metadata{Base: settings}); err != nil {
		log.Fatal(err)
	}
	time.Sleep(time.Second)
	if err := component.Subscribe(ctx, pubsub.SubscribeRequest{Topic: os.Args[2]}, handle); err != nil {
		log.Fatal(err)
	}
	fmt.Println("subscribed", os.Args[2])
	select {}
}
