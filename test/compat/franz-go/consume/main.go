// Command consume is the driver for franz-go. ../../old/cases.sh describes its only command, consume.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	topic := os.Args[2]
	count, err := strconv.Atoi(os.Args[3])
	check(err)
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Getenv("BOOTSTRAP")), kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	check(err)
	defer client.Close()
	for count > 0 {
		fetches := client.PollRecords(context.Background(), count)
		check(fetches.Err())
		for r := range fetches.RecordsAll() {
			fmt.Println(r.Offset, r.Timestamp.UnixMilli(), string(r.Value))
			count--
		}
	}
	check(client.CommitUncommittedOffsets(context.Background()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
