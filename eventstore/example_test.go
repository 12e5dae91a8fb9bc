package eventstore_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
)

// Each seat is sold once, however many copies of this program run. Create the topic first:
//
//	gregor topic create seats -c key.index.enable=true
func Example() {
	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:9092"))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	seats := eventstore.New(client, "seats")

	for _, buyer := range []string{"ann", "bob"} {
		sold := eventstore.Event{Value: []byte("sold to " + buyer)}
		_, err := seats.Append(context.Background(), "12A", eventstore.None, sold)
		switch {
		case err == nil:
			fmt.Println(buyer, "has the seat")
		case errors.Is(err, eventstore.ErrConflict):
			fmt.Println(buyer, "is too late")
		default:
			log.Fatal(err)
		}
	}
}
