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
}

// StartMongoDB starts a server without authentication.
func StartMongoDB(t testing.TB) *MongoDB {
	t.Helper()
	m := &MongoDB{server: newServer(t, "mongodb")}
	m.Start()
	t.Cleanup(m.Kill)
	client, err := mongo.Connect(options.Client().ApplyURI(m.URI()))
	if err != nil {
		t.Fatal(err)
	}
	m.Client = client
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	member := bson.D{{Key: "_id", Value: 0}, {Key: "host", Value: fmt.Sprintf("127.0.0.1:%d", m.Port)}}
	initiate := bson.D{{Key: "replSetInitiate", Value: bson.D{{Key: "_id", Value: "test"}, {Key: "members", Value: bson.A{member}}}}}
	if err := client.Database("admin").RunCommand(t.Context(), initiate).Err(); err != nil {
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
	m.launch(m.command(bin+"/mongod", "--dbpath", m.dir, "--port", strconv.Itoa(m.Port), "--bind_ip", "127.0.0.1", "--replSet", "test", "--wiredTigerCacheSizeGB", "0.25", "--nounixsocket"))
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
