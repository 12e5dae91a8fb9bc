package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/bench/kafka"
	"github.com/gregorhq/gregor/test/harness"
)

// system is a running Gregor or Apache Kafka node.
type system struct {
	name, address string
	process       *harness.Process
	connection    net.Conn
	frames        *wire.FrameReader
	correlation   int32
	answered      func(kmsg.Response) // called for each response; may be nil
}

// responseTimeout is how long call waits for a response.
const responseTimeout = 5 * time.Second

// settings make the responses of both systems independent of timing.
var settings = []string{"offsets.topic.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
	"group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
	"group.consumer.assignment.interval.ms=0", "group.share.assignment.interval.ms=0",
	"group.streams.assignment.interval.ms=0"}

func startKafka(jars, dir string) (*system, error) {
	port := harness.Port()
	lines := append(kafka.SingleNode(dir, port, harness.Port()), settings...)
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
	process, err := harness.Start(kafka.Server(jars, properties, "512m"), filepath.Join(dir, "log"))
	if err != nil {
		return nil, err
	}
	return newSystem("kafka", "127.0.0.1:"+strconv.Itoa(port), process)
}

func startGregor(binary, dir string) (*system, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	node := harness.NewBroker(binary, filepath.Join(dir, "data"),
		"--node-id", "1", "--log-level", "warn", "--extra-data-dir", filepath.Join(dir, "extra"))
	node.LogFile = filepath.Join(dir, "log")
	node.Set("trash.retention.ms=0") // the trash makes the producers of a recreated topic retry
	node.Set(settings...)
	if err := node.Start(context.Background()); err != nil {
		node.Process.Kill()
		return nil, err
	}
	return newSystem("gregor", node.Address, node.Process)
}

// newSystem has a node load its coordinators, so that both systems begin a comparison in the same state.
func newSystem(name, address string, process *harness.Process) (*system, error) {
	s := &system{name: name, address: address, process: process}
	if err := process.Await(context.Background(), harness.Patience, s.checkCoordinators); err != nil {
		s.stop()
		return nil, fmt.Errorf("%s did not start: %w", name, err)
	}
	return s, nil
}

// holdsWithin waits for a condition, and reports whether it came true. A caller that goes on regardless leaves it to the
// comparison to show what is missing.
func holdsWithin(timeout, pause time.Duration, condition func() bool) bool {
	return harness.AwaitEvery(context.Background(), pause, timeout, harness.Until("the condition holds", condition)) == nil
}

// checkCoordinators returns nil if the node coordinates groups and assigns producer ids.
func (s *system) checkCoordinators() error {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKey = 1, "any"
	response, err := s.call(find)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(response.(*kmsg.FindCoordinatorResponse).ErrorCode); err != nil {
		return err
	}
	response, err = s.call(kmsg.NewPtrInitProducerIDRequest())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.(*kmsg.InitProducerIDResponse).ErrorCode)
}

func (s *system) stop() {
	if s != nil {
		_ = s.process.Stop(20 * time.Second) // the JVM exits with an error after SIGTERM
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
