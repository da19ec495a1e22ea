// The shop's worker on Dapr's MQTT component, which this program calls as the sidecar does.
//
//	worker PORT PROTOCOL QOS SUBSCRIPTION LEDGER
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	mqtt "github.com/dapr/components-contrib/pubsub/mqtt3"
	"github.com/dapr/kit/logger"
)

func main() {
	ledger, err := os.OpenFile(os.Args[5], os.O_APPEND|os.O_WRONLY, 0)
	check(err)
	handle := func(_ context.Context, message *pubsub.NewMessage) error {
		levels := strings.Split(message.Topic, "/")
		order, err := strconv.Atoi(levels[1])
		if err != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
		_, err = fmt.Fprintln(ledger, order, levels[2])
		return err
	}
	settings := metadata.Base{Properties: map[string]string{
		"url":          "tcp://127.0.0.1:" + os.Args[1],
		"consumerID":   fmt.Sprint("replica-", os.Getpid()),
		"cleanSession": "true",
		"qos":          os.Args[3],
	}}
	ctx := context.Background()
	component := mqtt.NewMQTTPubSub(logger.NewLogger("worker"))
	check(component.Init(ctx, pubsub.Metadata{Base: settings}))
	check(component.Subscribe(ctx, pubsub.SubscribeRequest{Topic: os.Args[4]}, handle))
	select {}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
