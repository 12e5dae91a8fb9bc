// This program starts the image with the module for Go, and runs the probe on it.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	container, err := kafka.Run(ctx, os.Getenv("IMAGE"), kafka.WithClusterID("test-cluster"))
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(ctx)
	if err != nil {
		log.Fatal(err)
	}
	probe := exec.Command(os.Getenv("PROBE"), "kafka.Run", brokers[0])
	probe.Stdout, probe.Stderr = os.Stdout, os.Stderr
	if err := errors.Join(probe.Run(), container.Terminate(ctx)); err != nil {
		log.Fatal(err)
	}
}
