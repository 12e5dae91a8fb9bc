// Command command runs package tally on the broker that its argument names, until it is interrupted.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/released/testdata/tally"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := tally.Run(ctx, os.Args[1], serde.Int64); err != nil {
		log.Fatal(err)
	}
}
