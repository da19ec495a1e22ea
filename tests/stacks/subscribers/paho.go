// Subscribers on Paho for Go. test_outages.py describes the arguments.
package main

import (
	"log"
	"os"
	"strings"

	mqtt "github.com/eclipse/paho.mqtt.golang"
)

func main() {
	for _, argument := range os.Args[1:] {
		words := strings.Split(argument, ",")
		name, kind := words[0], words[2]
		options := mqtt.NewClientOptions().SetClientID(name).SetCleanSession(kind != "session")
		for _, port := range words[3:] {
			options.AddBroker("tcp://127.0.0.1:" + port)
		}
		if kind == "will" {
			options.SetWill("gone", name, 0, false)
		}
		options.SetOnConnectHandler(func(client mqtt.Client) {
			client.Subscribe("orders/#", 1, func(_ mqtt.Client, message mqtt.Message) {
				os.WriteFile(name, message.Payload(), 0o600)
			})
		})
		if token := mqtt.NewClient(options).Connect(); token.Wait() && token.Error() != nil {
			log.Fatal(token.Error())
		}
	}
	select {}
}
