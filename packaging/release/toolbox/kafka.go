package main

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// readyLine contains each message of Apache Kafka for which a module waits.
const readyLine = "Gregor is ready. For Testcontainers: [KafkaServer id=1] started; Kafka Server started; " +
	"Transitioning from RECOVERY to RUNNING"

// announce runs a node, and prints readyLine once the node serves clients. The node reports that as it does to systemd.
func announce(args []string) error {
	if len(args) == 0 {
		return unsupported("announce COMMAND…")
	}
	socket := "@gregor-ready-" + rand.Text()
	notifications, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		return err
	}
	node := exec.Command(args[0], args[1:]...)
	node.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
	node.Stdout, node.Stderr = os.Stdout, os.Stderr
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if err := node.Start(); err != nil {
		return err
	}
	go printWhenReady(notifications)
	go func() {
		<-signals
		_ = node.Process.Signal(syscall.SIGTERM) // it may have exited
	}()
	err = node.Wait()
	if exited, ok := errors.AsType[*exec.ExitError](err); ok && exited.Exited() {
		return exitStatus(exited.ExitCode())
	}
	return err
}

func printWhenReady(notifications net.PacketConn) {
	message := make([]byte, 4096)
	for {
		n, _, err := notifications.ReadFrom(message)
		if err != nil {
			return
		}
		if slices.Contains(strings.Split(string(message[:n]), "\n"), "READY=1") {
			fmt.Println(readyLine)
		}
	}
}

// kafkaStorage stands in for Kafka's tool. There is nothing to format, because the node prepares its own directory.
func kafkaStorage(args []string) error {
	switch {
	case slices.Contains(args, "--add-scram"):
		return errors.New(`this image does not support --add-scram: start it without, and run "gregor user create" in the container`)
	case len(args) > 0 && args[0] == "format":
		return nil
	case slices.Equal(args, []string{"random-uuid"}):
		id := make([]byte, 16)
		rand.Read(id)
		fmt.Println(base64.RawURLEncoding.EncodeToString(id))
		return nil
	}
	return unsupported("kafka-storage format, and kafka-storage random-uuid")
}

// occupyZooKeeperPort accepts connections and closes them. Gregor needs no ZooKeeper, but the module for Node.js waits until its
// port is open.
func occupyZooKeeperPort([]string) error {
	listener, err := net.Listen("tcp", ":2181")
	if err != nil {
		return err
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		conn.Close()
	}
}
