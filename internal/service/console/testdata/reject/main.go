// Command reject is a worker of a share group that rejects all its jobs. Its arguments are a broker, the group and the topic.
package main

import (
	"context"
	"log"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.ShareGroup(os.Args[2]), kgo.ConsumeTopics(os.Args[3]))
	if err != nil {
		log.Fatal(err)
	}
	for {
		for job := range client.PollFetches(context.Background()).RecordsAll() {
			job.Ack(kgo.AckReject)
		}
	}
}
