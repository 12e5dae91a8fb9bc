// Command consume is the driver for confluent-kafka-go. ../../old/cases.sh describes its only command, consume.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

func main() {
	topic := os.Args[2]
	count, err := strconv.Atoi(os.Args[3])
	check(err)
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers": os.Getenv("BOOTSTRAP"), "group.id": topic, "auto.offset.reset": "earliest",
	})
	check(err)
	check(consumer.Subscribe(topic, nil))
	for range count {
		m, err := consumer.ReadMessage(-1)
		check(err)
		fmt.Println(int64(m.TopicPartition.Offset), m.Timestamp.UnixMilli(), string(m.Value))
	}
	check(consumer.Close()) // commits
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
