package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/bench/kafka"
)

// system is a running Gregor or Apache Kafka node.
type system struct {
	name, address string
	process       *exec.Cmd
	ended         chan struct{}
	connection    net.Conn
	frames        *wire.FrameReader
	correlation   int32
	answered      func(kmsg.Response) // called for each response; may be nil
}

// responseTimeout is how long call waits for a response.
const responseTimeout = 5 * time.Second

// freePorts returns the first of two adjacent free ports. The second one is for Kafka's controller, or for
// Gregor's HTTP server.
func freePorts() (int, error) {
	for port := 30_000 + os.Getpid()%10_000; port < 60_000; port += 2 {
		a, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			continue
		}
		b, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port+1))
		a.Close()
		if err == nil {
			b.Close()
			return port, nil
		}
	}
	return 0, errors.New("no free ports")
}

// settings make the responses of both systems independent of timing.
var settings = []string{"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	"group.consumer.assignment.interval.ms=0", "group.share.assignment.interval.ms=0",
	"group.streams.assignment.interval.ms=0"}

func startKafka(jars, dir string) (*system, error) {
	port, err := freePorts()
	if err != nil {
		return nil, err
	}
	lines := append(kafka.SingleNode(dir, port), settings...)
	lines = append(lines, "metric.reporters=Receiver", // see Receiver.java
		"log.dirs="+filepath.Join(dir, "data")+","+filepath.Join(dir, "extra"))
	properties, format, err := kafka.WriteProperties(jars, dir, lines)
	if err != nil {
		return nil, err
	}
	// Turn off eligible leader replicas. With that feature, Kafka stores min.insync.replicas cluster-wide and rejects
	// it as a broker config.
	format.Args = append(format.Args, "--feature", "eligible.leader.replicas.version=0")
	if out, err := format.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Kafka's data directory: %w: %s", err, out)
	}
	return start("kafka", port, dir, kafka.Server(jars, properties, "512m"))
}

func startGregor(binary, dir string) (*system, error) {
	port, err := freePorts()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(binary, "start", "--data-dir", filepath.Join(dir, "data"), "--listen",
		"127.0.0.1:"+strconv.Itoa(port), "--node-id", "1", "--log-level", "warn",
		"--http", "127.0.0.1:"+strconv.Itoa(port+1), "--extra-data-dir", filepath.Join(dir, "extra"))
	for _, setting := range settings {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	return start("gregor", port, dir, cmd)
}

// start runs the command and waits until the node coordinates groups and assigns producer ids.
func start(name string, port int, dir string, cmd *exec.Cmd) (*system, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &system{name: name, address: "127.0.0.1:" + strconv.Itoa(port), process: cmd, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait()
		close(s.ended)
	}()
	for deadline := time.Now().Add(90 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorKey = 1, "any"
		response, err := s.call(find)
		if err == nil && response.(*kmsg.FindCoordinatorResponse).ErrorCode == 0 {
			response, err = s.call(kmsg.NewPtrInitProducerIDRequest())
			if err == nil && response.(*kmsg.InitProducerIDResponse).ErrorCode == 0 {
				return s, nil
			}
		}
		if time.Now().After(deadline) || s.hasEnded() {
			s.stop()
			text, _ := os.ReadFile(log.Name())
			return nil, fmt.Errorf("%s did not start: %v: %s", name, err, text[max(0, len(text)-2000):])
		}
	}
}

func (s *system) hasEnded() bool {
	select {
	case <-s.ended:
		return true
	default:
		return false
	}
}

func (s *system) stop() {
	if s == nil {
		return
	}
	_ = s.process.Process.Signal(syscall.SIGTERM)
	select {
	case <-s.ended:
	case <-time.After(20 * time.Second):
		_ = s.process.Process.Kill()
		<-s.ended
	}
}

// disconnect makes the next call open a new connection.
func (s *system) disconnect() {
	if s.connection != nil {
		s.connection.Close()
		s.connection = nil
	}
}

// call sends a request and returns the response. After an error, the next call opens a new connection.
func (s *system) call(request kmsg.Request) (response kmsg.Response, err error) {
	if s.connection == nil {
		if s.connection, err = net.DialTimeout("tcp", s.address, 5*time.Second); err != nil {
			s.connection = nil
			return nil, err
		}
		s.frames = wire.NewFrameReader(s.connection)
	}
	defer func() {
		if err != nil {
			s.disconnect()
		} else if s.answered != nil {
			s.answered(response)
		}
	}()
	s.correlation++
	_ = s.connection.SetDeadline(time.Now().Add(responseTimeout))
	if _, err := s.connection.Write(wire.AppendRequest(nil, s.correlation, "differential", request)); err != nil {
		return nil, err
	}
	frame, err := s.frames.Next()
	if err != nil {
		return nil, err
	}
	response = request.ResponseKind()
	response.SetVersion(request.GetVersion())
	if request.Key() == int16(kmsg.ApiVersions) && len(frame) > 6 && frame[5] == byte(35) && request.GetVersion() > 0 {
		response.SetVersion(0) // the response to an unsupported version uses v0
	}
	return response, wire.ReadResponse(frame, s.correlation, response)
}

// committedMetadata returns the last offset of the metadata log that the controller has committed, and appliedMetadata
// returns the last offset that the broker has applied. Both are 0 for Gregor, which applies a change before it
// responds.
func (s *system) committedMetadata() int64 {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	response, err := s.call(request)
	if err != nil || s.name != "kafka" {
		return 0
	}
	return response.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0].HighWatermark - 1
}

func (s *system) appliedMetadata() int64 {
	request := kmsg.NewPtrApiVersionsRequest()
	request.Version, request.ClientSoftwareName, request.ClientSoftwareVersion = 3, "differential", "1"
	response, err := s.call(request)
	if err != nil || s.name != "kafka" {
		return 0
	}
	return response.(*kmsg.ApiVersionsResponse).FinalizedFeaturesEpoch
}

// isActive reports whether the system's broker is registered and not fenced.
func (s *system) isActive() bool {
	response, err := s.call(kmsg.NewPtrMetadataRequest())
	return err == nil && len(response.(*kmsg.MetadataResponse).Brokers) > 0
}

// highWatermark returns the high watermark of a partition, or -1 if the request fails.
func (s *system) highWatermark(topic string, number int32) int64 {
	request := kmsg.NewPtrListOffsetsRequest()
	request.Version, request.ReplicaID = 7, -1
	partition := kmsg.NewListOffsetsRequestTopicPartition()
	partition.Partition, partition.Timestamp = number, -1
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{partition}}}
	response, err := s.call(request)
	if err != nil {
		return -1
	}
	return response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}
