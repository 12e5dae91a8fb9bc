// Command consume is the driver for sarama. ../../old/cases.sh describes its only command, consume. It reads without a group.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"

	"github.com/IBM/sarama"
)

func main() {
	count, err := strconv.Atoi(os.Args[3])
	check(err)
	config := sarama.NewConfig()
	config.Version = sarama.MaxVersion
	consumer, err := sarama.NewConsumer([]string{os.Getenv("BOOTSTRAP")}, config)
	check(err)
	partition, err := consumer.ConsumePartition(os.Args[2], 0, sarama.OffsetOldest)
	check(err)
	for range count {
		m := <-partition.Messages()
		fmt.Println(m.Offset, m.Timestamp.UnixMilli(), string(m.Value))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
