package main

import (
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file contains the attacks on log directories (KIP-113).

// movingReplicas moves all partitions of wideTopic from one log directory to the other, again and again.
func movingReplicas(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, wideTopic, widePartitions); err != nil {
		return err
	}
	all := kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: wideTopic}
	for i := range int32(mostNumbers) {
		all.Partitions = append(all.Partitions, i)
	}
	return insist(ctx, t, 10, func(c net.Conn, result func(int16)) error {
		response, err := call(c, &kmsg.DescribeLogDirsRequest{Version: 4})
		if err != nil {
			return err
		}
		for _, dir := range response.(*kmsg.DescribeLogDirsResponse).Dirs {
			for _, n := range []int{1, widePartitions, mostNumbers} {
				some := kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: wideTopic, Partitions: all.Partitions[:n]}
				response, err := call(c, &kmsg.AlterReplicaLogDirsRequest{Version: 2,
					Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir.Dir,
						Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{some}}}})
				if err != nil {
					return err
				} else if response != nil {
					result(response.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode)
				}
			}
		}
		return nil
	})
}

// describedLogs sends three kinds of DescribeLogDirs requests: for all logs, for many unknown topics, and for many
// unknown partitions.
func describedLogs(ctx context.Context, t *target) error {
	if err := t.createTopic(ctx, wideTopic, 2000); err != nil {
		return err
	}
	topics, partitions := &kmsg.DescribeLogDirsRequest{Version: 4}, kmsg.DescribeLogDirsRequestTopic{Topic: wideTopic}
	for i := range 120_000 {
		topics.Topics = append(topics.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: fmt.Sprintf("%04x", i)})
	}
	for i := range int32(mostNumbers) {
		partitions.Partitions = append(partitions.Partitions, -i)
	}
	return cycle(ctx, t, 20, &kmsg.DescribeLogDirsRequest{Version: 4}, topics,
		&kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{partitions}})
}
