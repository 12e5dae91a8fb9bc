// Toolbox is the shell and the other commands of the image for Testcontainers. The name under which it runs selects the
// command.
//
// The Kafka modules of Testcontainers copy a start script into the container, which was written for the images of Apache Kafka
// and Confluent. Each command here does what those scripts need, and refuses anything else.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

var commands = map[string]func(args []string) error{
	"announce":               announce,
	"bash":                   shell,
	"cut":                    cut,
	"hostname":               hostname,
	"kafka-storage":          kafkaStorage,
	"nc":                     netcat,
	"sed":                    sed,
	"sh":                     shell,
	"sleep":                  sleep,
	"zookeeper-server-start": occupyZooKeeperPort,
}

// exitStatus ends the program without a message.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

func unsupported(usage string) error { return fmt.Errorf("this image supports only: %s", usage) }

func main() {
	name := filepath.Base(os.Args[0])
	command := commands[name]
	if command == nil { // the packager makes a link for each line
		for _, name := range slices.Sorted(maps.Keys(commands)) {
			fmt.Println(name)
		}
		return
	}
	err := command(os.Args[1:])
	if status, ok := errors.AsType[exitStatus](err); ok {
		os.Exit(int(status))
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		os.Exit(1)
	}
}
