package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// The attacks in this file target a secure node. The well-behaved client is logged in as the admin.

// asAdmin returns client options for the admin user, taken from the settings file that a new node writes.
func asAdmin(settings string) ([]kgo.Opt, error) {
	text, err := os.ReadFile(settings)
	if err != nil {
		return nil, err
	}
	connection, err := kit.ParseClientProperties(string(text))
	if err != nil {
		return nil, err
	}
	return connection.Options()
}

// attacker is a user without permissions.
const attacker, password = "mallory", "secret"

// createAttacker creates the attacker's user, and a thousand prefixed topic ACLs that apply to all users. The prefixes
// have every length that a topic name can have, because each distinct length makes authorization checks slower.
func (t *target) createAttacker(ctx context.Context) error {
	options, err := asAdmin(t.settings)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(t.address))...)
	if err != nil {
		return err
	}
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: attacker, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	if err == nil {
		err = altered.Error()
	}
	if err != nil {
		return fmt.Errorf("create user: %w", err)
	}
	request := kmsg.NewPtrCreateACLsRequest()
	for i := range 1000 {
		request.Creations = append(request.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprintf("%0*d", 1+i%249, i/249),
			ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeDeny})
	}
	_, err = request.RequestWith(ctx, client)
	return err
}

// withTLS calls f with a connection that uses TLS.
func withTLS(f func(c net.Conn) error) func(c net.Conn) error {
	return func(c net.Conn) error { return f(tls.Client(c, &tls.Config{InsecureSkipVerify: true})) }
}

func chooseMechanism(c net.Conn, mechanism string) error {
	request := kmsg.NewPtrSASLHandshakeRequest()
	request.Version, request.Mechanism = 1, mechanism
	_, err := call(c, request)
	return err
}

func sendToken(c net.Conn, token []byte) ([]byte, error) {
	request := kmsg.NewPtrSASLAuthenticateRequest()
	request.Version, request.SASLAuthBytes = 2, token
	response, err := call(c, request)
	if err != nil {
		return nil, err
	}
	r := response.(*kmsg.SASLAuthenticateResponse)
	if r.ErrorCode != 0 {
		return nil, errors.New(*r.ErrorMessage)
	}
	return r.SASLAuthBytes, nil
}

// logIn logs in with SCRAM.
func logIn(ctx context.Context, c net.Conn, password string) error {
	if err := chooseMechanism(c, "SCRAM-SHA-256"); err != nil {
		return err
	}
	session, token, err := scram.Auth{User: attacker, Pass: password}.AsSha256Mechanism().Authenticate(ctx, "")
	for done := false; err == nil && !done; {
		var answer []byte
		if answer, err = sendToken(c, token); err == nil {
			done, token, err = session.Challenge(answer)
		}
	}
	return err
}

// firstRequests sends requests for every API without authenticating.
func firstRequests(ctx context.Context, t *target) error {
	var number atomic.Uint32
	return t.each(ctx, 300, withTLS(func(c net.Conn) error {
		key := number.Add(1) % 130
		if key >= 100 { // inter-node API keys start at wire.KeyProgress
			key += wire.KeyProgress - 100
		}
		request := make([]byte, 100) // version 0 and an empty client id
		binary.BigEndian.PutUint32(request, 96)
		binary.BigEndian.PutUint16(request[4:], uint16(key))
		if _, err := c.Write(request); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, c)
		return err
	}))
}

// slowLogins sends a byte a second, during the TLS handshake or after it.
func slowLogins(ctx context.Context, t *target) error {
	var number atomic.Uint32
	return t.each(ctx, 2000, func(c net.Conn) error {
		if number.Add(1)%2 == 0 {
			c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
		}
		for _, b := range []byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3} { // the start of a TLS ClientHello
			if _, err := c.Write([]byte{b}); err != nil {
				return err
			}
			time.Sleep(time.Second)
		}
		return nil
	})
}

func halfHandshakes(ctx context.Context, t *target) error {
	return t.once(ctx, 15_000, func(c net.Conn) error {
		_, err := c.Write([]byte{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3}) // the start of a TLS ClientHello
		return err
	})
}

func manyLogins(ctx context.Context, t *target) error {
	if err := t.createAttacker(ctx); err != nil {
		return err
	}
	var number atomic.Uint32
	return t.each(ctx, 10_000, withTLS(func(c net.Conn) error {
		return logIn(ctx, c, []string{password, "wrong"}[number.Add(1)%2])
	}))
}

// largeTokens sends the largest SASL tokens that a node will read, and then the size prefix of an even larger request.
func largeTokens(ctx context.Context, t *target) error {
	return t.each(ctx, 500, withTLS(func(c net.Conn) error {
		for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-512"} {
			if err := chooseMechanism(c, mechanism); err != nil {
				return err
			}
			if _, err := sendToken(c, bytes.Repeat([]byte("n,,n=a,"), 4600)); err != nil {
				break
			}
		}
		_, err := c.Write([]byte{6, 0, 0, 0})
		return err
	}))
}

// flood logs in, and sends requests that the node must reject.
func flood(ctx context.Context, t *target, connections int, requests ...kmsg.Request) error {
	if err := t.createAttacker(ctx); err != nil {
		return err
	}
	return t.each(ctx, connections, withTLS(func(c net.Conn) error {
		if err := logIn(ctx, c, password); err != nil {
			return err
		}
		var all []byte
		for _, r := range requests {
			all = append(all, frame(r)...)
		}
		for {
			if _, err := c.Write(all); err != nil {
				return err
			}
			for _, r := range requests {
				if _, err := receive(c, r); err != nil {
					return err
				}
			}
		}
	}))
}

func refusedRequests(ctx context.Context, t *target) error {
	list := kmsg.NewPtrListOffsetsRequest()
	list.Version, list.Topics = 6, []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 3)}}
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version, create.TimeoutMillis = 5, 1000
	for i := range 100 {
		create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint("t", i), NumPartitions: 1, ReplicationFactor: 1})
	}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Version, join.Group, join.ProtocolType, join.SessionTimeoutMillis = 5, "g", "consumer", 10_000
	acls := kmsg.NewPtrDescribeACLsRequest()
	acls.Version, acls.ResourceType, acls.ResourcePatternType, acls.Operation, acls.PermissionType = 2, 1, 1, 1, 1
	var requests []kmsg.Request
	for range 20 {
		requests = append(requests, list, create, join, acls)
	}
	return flood(ctx, t, 100, requests...)
}

func longNames(ctx context.Context, t *target) error {
	list := kmsg.NewPtrListOffsetsRequest()
	list.Version = 6
	for range 500 {
		list.Topics = append(list.Topics, kmsg.ListOffsetsRequestTopic{Topic: strings.Repeat("0", 32_000), Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)})
	}
	return flood(ctx, t, 20, list)
}
