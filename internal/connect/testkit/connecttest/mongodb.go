package connecttest

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// MongoDB is a replica set with a single MongoDB server.
type MongoDB struct {
	server
	*mongo.Client
	options []string
}

// StartMongoDB starts a server without authentication.
func StartMongoDB(t testing.TB) *MongoDB {
	t.Helper()
	return startMongoDB(t)
}

// StartShardedMongoDB starts a cluster, and returns its router, which cannot be restarted. The configuration server is also its shard.
func StartShardedMongoDB(t testing.TB) *MongoDB {
	t.Helper()
	shard, router := startMongoDB(t, "--configsvr"), &MongoDB{server: newServer(t, "mongodb")}
	router.launch(router.command(os.Getenv("GREGOR_MONGODB")+"/mongos", "--configdb", fmt.Sprintf("test/127.0.0.1:%d", shard.Port),
		"--port", strconv.Itoa(router.Port), "--bind_ip", "127.0.0.1", "--nounixsocket", "--setParameter", "enableTestCommands=1"))
	t.Cleanup(router.Kill)
	router.connect()
	router.awaitPrimary()
	addShard := bson.D{{Key: "transitionFromDedicatedConfigServer", Value: 1}}
	if err := router.Database("admin").RunCommand(t.Context(), addShard).Err(); err != nil {
		t.Fatal(err)
	}
	return router
}

func (m *MongoDB) connect() {
	m.t.Helper()
	client, err := mongo.Connect(options.Client().ApplyURI(m.URI()))
	if err != nil {
		m.t.Fatal(err)
	}
	m.Client = client
	m.t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
}

func startMongoDB(t testing.TB, flags ...string) *MongoDB {
	t.Helper()
	m := &MongoDB{server: newServer(t, "mongodb"), options: flags}
	m.Start()
	t.Cleanup(m.Kill)
	m.connect()
	member := bson.D{{Key: "_id", Value: 0}, {Key: "host", Value: fmt.Sprintf("127.0.0.1:%d", m.Port)}}
	initiate := bson.D{{Key: "replSetInitiate", Value: bson.D{{Key: "_id", Value: "test"}, {Key: "members", Value: bson.A{member}}}}}
	if err := m.Database("admin").RunCommand(t.Context(), initiate).Err(); err != nil {
		t.Fatal(err)
	}
	m.awaitPrimary()
	return m
}

// URI returns the address of the server.
func (m *MongoDB) URI() string {
	return fmt.Sprintf("mongodb://127.0.0.1:%d/?directConnection=true", m.Port)
}

// Start starts the server. Tests can call it after Kill.
func (m *MongoDB) Start() {
	m.t.Helper()
	bin := os.Getenv("GREGOR_MONGODB")
	if bin == "" {
		m.t.Fatal("MongoDB is not installed; use make integration")
	}
	flags := []string{
		"--dbpath", m.dir, "--port", strconv.Itoa(m.Port), "--bind_ip", "127.0.0.1", "--replSet", "test",
		"--wiredTigerCacheSizeGB", "0.25", "--nounixsocket", "--setParameter", "periodicNoopIntervalSecs=1",
	}
	m.launch(m.command(bin+"/mongod", append(flags, m.options...)...))
	if m.Client != nil {
		m.awaitPrimary()
	}
}

// awaitPrimary waits until the server accepts writes.
func (m *MongoDB) awaitPrimary() {
	m.t.Helper()
	Eventually(m.t, func() bool {
		var answer struct{ IsWritablePrimary bool }
		err := m.Database("admin").RunCommand(m.t.Context(), bson.D{{Key: "hello", Value: 1}}).Decode(&answer)
		return err == nil && answer.IsWritablePrimary
	}, "MongoDB did not start")
}
