package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/kafka"
)

// system is a broker implementation (Gregor or Kafka) with particular settings, which the benchmark can start.
type system struct {
	name string
	port int
	// command returns the command that starts the system with additional settings, which are key=value pairs.
	command func(dir string, port int, settings []string) (*exec.Cmd, error)
}

// broker is a running broker.
type broker struct {
	system
	processes *processes
	dir       string
	process   *process
	startup   float64 // seconds from process start to the first acknowledged record
	tls       bool    // load generators connect with TLS; see withTLS
}

func (r *broker) addr() string { return "127.0.0.1:" + strconv.Itoa(r.port) }
func (r *broker) pid() int     { return r.process.pid() }

func systems(c config) []system {
	gregor := func(binary string, extra ...string) func(string, int, []string) (*exec.Cmd, error) {
		return func(dir string, port int, settings []string) (*exec.Cmd, error) {
			args := []string{"start", "--data-dir", dir, "--listen", "127.0.0.1:" + strconv.Itoa(port), "--http", "off", "--log-level", "warn"}
			for _, setting := range slices.Concat(extra, settings) {
				args = append(args, "--set", setting)
			}
			return exec.Command(binary, args...), nil
		}
	}
	apache := func(extra ...string) func(string, int, []string) (*exec.Cmd, error) {
		return func(dir string, port int, settings []string) (*exec.Cmd, error) {
			return kafkaCommand(c, dir, port, slices.Concat(extra, settings))
		}
	}
	if c.earlier != "" {
		return []system{{"gregor", 21092, gregor(c.gregor)}, {c.base(), 22092, gregor(c.earlier)}}
	}
	return []system{
		{"gregor", 21092, gregor(c.gregor)},
		{"kafka", 22092, apache()},
		{"kafka, flush.messages=1", 23092, apache("log.flush.interval.messages=1")},
		{"gregor, ack.durability=memory", 24092, gregor(c.gregor, "log.ack.durability=memory")},
	}
}

// kafkaCommand formats a KRaft node's data directory and returns the command that runs the node, with the default
// configuration and a 1 GB heap.
func kafkaCommand(c config, dir string, port int, extra []string) (*exec.Cmd, error) {
	properties, err := kafkaFormat(c, dir, append(kafka.SingleNode(dir, port), extra...))
	if err != nil {
		return nil, err
	}
	return kafkaServer(c, properties), nil
}

// kafkaFormat formats a node's data directory and returns the path of its configuration file.
func kafkaFormat(c config, dir string, lines []string) (properties string, err error) {
	properties, format, err := kafka.WriteProperties(filepath.Join(c.cache, "jars"), dir, lines)
	if err != nil {
		return "", err
	}
	_, err = c.processes.output(format.Args[0], format.Args[1:]...)
	return properties, err
}

func kafkaServer(c config, properties string) *exec.Cmd {
	return kafka.Server(filepath.Join(c.cache, "jars"), properties, "1g")
}

// start starts a system with an empty data directory and waits until it has acknowledged a record.
func start(c config, s system, settings ...string) (*broker, error) {
	dir, err := os.MkdirTemp(c.scratch, "data-")
	if err != nil {
		return nil, err
	}
	return startAt(c, s, dir, settings...)
}

func startAt(c config, s system, dir string, settings ...string) (*broker, error) {
	if err := checkPortFree(s.port); err != nil {
		return nil, err
	}
	cmd, err := s.command(dir, s.port, settings)
	if err != nil {
		return nil, err
	}
	log, err := os.Create(dir + ".log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	began := time.Now()
	process, err := c.processes.start(cmd)
	if err != nil {
		return nil, err
	}
	r := &broker{system: s, processes: c.processes, dir: dir, process: process}
	for {
		if err = r.firstProduce(); err == nil {
			r.startup = time.Since(began).Seconds()
			return r, nil
		}
		if time.Since(began) > 90*time.Second {
			r.stop()
			text, _ := os.ReadFile(dir + ".log")
			return nil, fmt.Errorf("start %s: timed out: %w; last line of its log: %s", s.name, err, lastLine(string(text)))
		}
		time.Sleep(2 * time.Millisecond)
	}
}

func (r *broker) stop() { r.process.stop(syscall.SIGTERM, 30*time.Second) }
func (r *broker) kill() { r.process.stop(syscall.SIGKILL, 0) }

func (r *broker) discard() {
	r.stop()
	_ = os.RemoveAll(r.dir)
	_ = os.Remove(r.dir + ".log")
}

// checkPortFree returns an error if another program is listening on the port. Without this check, the benchmark could
// measure that program.
func checkPortFree(port int) error {
	c, err := net.DialTimeout("tcp", "127.0.0.1:"+strconv.Itoa(port), time.Second)
	if err != nil {
		return nil
	}
	_ = c.Close()
	return fmt.Errorf("port %d is in use: stop the program that is listening on it", port)
}

// firstProduce creates a topic and produces one record to it.
func (r *broker) firstProduce() error {
	if err := createTopic(r.addr(), "first", 1); err != nil {
		return err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 7, -1, 5000
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic = "first"
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = oneRecord()
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp := kmsg.NewPtrProduceResponse()
	if err := call(r.addr(), req, resp); err != nil {
		return err
	}
	if code := resp.Topics[0].Partitions[0].ErrorCode; code != 0 {
		return fmt.Errorf("produce: error %d", code)
	}
	return nil
}

func createTopic(addr, name string, partitions int32) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 4, 30000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
	req.Topics = append(req.Topics, topic)
	resp := kmsg.NewPtrCreateTopicsResponse()
	if err := call(addr, req, resp); err != nil {
		return err
	}
	if code := resp.Topics[0].ErrorCode; code != 0 && code != 36 { // 36: the topic exists
		return fmt.Errorf("create topic %s: error %d", name, code)
	}
	return nil
}

// call sends one request on a new connection.
func call(addr string, req kmsg.Request, resp kmsg.Response) error {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	return exchange(c, req, resp)
}

// exchange sends a request and reads its response.
func exchange(c net.Conn, req kmsg.Request, resp kmsg.Response) error {
	_ = c.SetDeadline(time.Now().Add(60 * time.Second))
	if _, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("bench")).AppendRequest(nil, req, 1)); err != nil {
		return err
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, body); err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	header := 4 // the correlation id
	if resp.IsFlexible() {
		header++ // the empty list of tagged fields
	}
	return resp.ReadFrom(body[header:])
}
