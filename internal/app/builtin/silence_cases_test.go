//go:build integration

package builtin_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

// peers are the servers that the cases share.
type peers struct {
	broker, worker string
	postgres       *connecttest.Postgres
	mariaDB, mySQL *connecttest.MariaDB
	mongo          *connecttest.MongoDB
	mosquitto      *connecttest.Mosquitto
	redis          *connecttest.Redis
	search         *connecttest.OpenSearch
	s3             *minio.Client
	lake           *icebergtest.Servers
	python         *icebergtest.PyIceberg
}

func local(port int) string { return fmt.Sprint("127.0.0.1:", port) }

func startPeers(t *testing.T) *peers {
	lake := icebergtest.StartServers(t)
	s3 := lake.Client
	p := &peers{s3: s3, lake: lake, python: icebergtest.StartPyIceberg(t),
		postgres: connecttest.StartPostgres(t), mariaDB: connecttest.StartMariaDB(t), mySQL: connecttest.StartMySQL(t),
		mongo: connecttest.StartMongoDB(t), mosquitto: connecttest.StartMosquitto(t), redis: connecttest.StartRedis(t),
		search: connecttest.StartOpenSearch(t, "../../connect/connector/search/testdata/Server.java")}
	hasBucket := func() bool { return s3.MakeBucket(t.Context(), "files", minio.MakeBucketOptions{}) == nil }
	connecttest.Eventually(t, hasBucket, "the store did not start")
	return p
}

var peerCases = map[string][]func(*peerCase){
	"PostgresConnector":          {postgresCapture, func(c *peerCase) { c.keepsSessions = true; postgresCapture(c) }},
	"MariaDbConnector":           {func(c *peerCase) { capture(c, c.onMySQL(c.mariaDB)) }},
	"MySqlConnector":             {func(c *peerCase) { capture(c, c.onMySQL(c.mySQL)) }},
	"JdbcSourceConnector":        onBothDatabases(jdbcSource),
	"JdbcSinkConnector":          onBothDatabases(jdbcSink),
	"MirrorConnector":            {mirrorTopic},
	"MirrorSourceConnector":      {mirrorTopic},
	"MirrorCheckpointConnector":  {mirrorGroups},
	"ElasticsearchSinkConnector": {searchSink},
	"OpensearchSinkConnector":    {searchSink},
	"HttpSinkConnector":          {httpSink},
	"MqttSourceConnector":        {mqttSource},
	"MqttSinkConnector":          {mqttSink},
	"MongoSourceConnector":       {mongoSource},
	"MongoSinkConnector":         {mongoSink},
	"RedisSinkConnector":         {redisSink},
	"S3SourceConnector":          {s3Source},
	"S3SinkConnector":            {s3Sink},
	"IcebergSinkConnector": {
		func(c *peerCase) { icebergSink(c, "iceberg.catalog.uri", c.lake.Catalog) },
		func(c *peerCase) { icebergSink(c, "iceberg.catalog.s3.endpoint", c.lake.Store) },
	},
}

type database struct {
	query             func(sql string) ([]string, error)
	url, user, schema string
}

func (c *peerCase) onPostgres() database {
	c.target = local(c.postgres.Port)
	return database{c.postgres.Query, "jdbc:postgresql://" + c.relay.Address + "/postgres", "postgres", "public"}
}

func (c *peerCase) onMySQL(server *connecttest.MariaDB) database {
	c.target = local(server.Port)
	return database{server.Query, "jdbc:mysql://" + c.relay.Address + "/test", "root", "test"}
}

func onBothDatabases(setUp func(*peerCase, database)) []func(*peerCase) {
	return []func(*peerCase){func(c *peerCase) { setUp(c, c.onPostgres()) }, func(c *peerCase) { setUp(c, c.onMySQL(c.mySQL)) }}
}

func (c *peerCase) addsRows(db database) {
	_, err := db.query("CREATE TABLE " + c.name + " (id int PRIMARY KEY, v text)")
	c.must(err)
	c.add = func(n int) {
		_, err := db.query(fmt.Sprintf("INSERT INTO %s VALUES (%d, '%s')", c.name, n, item(n)))
		c.must(err)
	}
}

func capture(c *peerCase, db database) {
	c.addsRows(db)
	c.topic = c.name + "." + db.schema + "." + c.name
	c.config = map[string]string{"database.hostname": "127.0.0.1", "database.port": fmt.Sprint(c.relay.Port), "database.user": db.user,
		"topic.prefix": c.name, "table.include.list": db.schema + "." + c.name}
}

func postgresCapture(c *peerCase) {
	capture(c, c.onPostgres())
	c.config["database.dbname"], c.config["slot.name"], c.config["publication.name"] = "postgres", c.name, c.name
	c.config["publication.autocreate.mode"] = "filtered" // the sink's case may already have made its table, which has no key
}

func jdbcSource(c *peerCase, db database) {
	c.addsRows(db)
	c.topic = "db." + c.name
	c.config = map[string]string{"connection.url": db.url, "connection.user": db.user, "table.whitelist": c.name, "topic.prefix": "db.",
		"mode": "incrementing", "incrementing.column.name": "id", "poll.interval.ms": "500"}
}

func jdbcSink(c *peerCase, db database) {
	c.config = map[string]string{"connection.url": db.url, "connection.user": db.user, "auto.create": "true"}
	c.copied = func() string { return fmt.Sprint(db.query("SELECT v FROM " + c.name)) }
}

func mirrorTopic(c *peerCase) {
	c.target = gregortest.Start(c, gregortest.With("advertised.listeners", "PLAINTEXT://"+c.relay.Address)).Addr()
	c.add, c.topic = func(n int) { c.produce(c.target, n) }, c.name
	c.config = map[string]string{"source.cluster.bootstrap.servers": c.relay.Address, "source.cluster.alias": c.name, "topics": c.name,
		"replication.factor": "1", "offset-syncs.topic.replication.factor": "1",
		"replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy"}
}

// mirrorGroups has groups as its items. Their offsets can be translated only if another connector copies the topic.
func mirrorGroups(c *peerCase) {
	mirrorTopic(c)
	c.relay.Redirect(c.target)
	c.produce(c.target, 0)
	c.config["connector.class"] = "MirrorSourceConnector"
	connecttest.Create(c, c.worker, c.name+"-topic", c.config)
	delete(c.config, "connector.class")
	c.config["emit.checkpoints.interval.seconds"], c.config["checkpoints.topic.replication.factor"] = "1", "1"
	c.topic = c.name + ".checkpoints.internal"
	c.add = func(n int) {
		client := c.client(c.target)
		defer client.Close()
		c.must(kadm.NewClient(client).CommitAllOffsets(c.Context(), item(n), kadm.Offsets{c.name: {0: {Topic: c.name, At: 1, LeaderEpoch: -1}}}))
	}
}

func searchSink(c *peerCase) {
	c.target, c.config = local(c.search.Port), map[string]string{"connection.url": "http://" + c.relay.Address}
	c.copied = func() string {
		response, err := http.Get(c.search.URL() + "/" + c.name + "/_search")
		c.must(err)
		return contentOf(response.Body)
	}
}

func contentOf(body io.ReadCloser) string {
	defer body.Close()
	text, _ := io.ReadAll(body)
	return string(text)
}

func httpSink(c *peerCase) {
	var bodies sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { bodies.Store(contentOf(r.Body), true) }))
	c.Cleanup(server.Close)
	c.target = server.Listener.Addr().String()
	c.config = map[string]string{"http.url": "http://" + c.relay.Address, "http.api.url": "http://" + c.relay.Address}
	c.copied = func() (all string) {
		for body := range bodies.Range {
			all += body.(string)
		}
		return all
	}
}

func mqttSource(c *peerCase) {
	c.target, c.topic = local(c.mosquitto.Port), c.name
	c.config = map[string]string{"mqtt.server.uri": "tcp://" + c.relay.Address, "mqtt.topics": c.name, "kafka.topic": c.name,
		"value.converter": "ByteArrayConverter"}
	c.add = func(n int) { c.mosquitto.PublishBytes(c.name, []byte(item(n)), "--retain") } // only the last one is retained
}

func mqttSink(c *peerCase) {
	c.target = local(c.mosquitto.Port)
	c.config = map[string]string{"mqtt.server.uri": "tcp://" + c.relay.Address, "mqtt.topic": "out/${key}", "mqtt.retained.enabled": "true"}
	c.copied = func() string { return fmt.Sprint(c.mosquitto.Retained("out/#", 4)) }
}

func (c *peerCase) onMongo() {
	c.target = local(c.mongo.Port)
	c.config = map[string]string{"connection.uri": "mongodb://" + c.relay.Address + "/?directConnection=true",
		"database": "shop", "collection": c.name}
}

func mongoSource(c *peerCase) {
	c.onMongo()
	c.config["startup.mode"], c.topic = "copy_existing", "shop."+c.name
	c.add = func(n int) {
		_, err := c.mongo.Database("shop").Collection(c.name).InsertOne(c.Context(), bson.M{"v": item(n)})
		c.must(err)
	}
}

func mongoSink(c *peerCase) {
	c.onMongo()
	c.config["value.converter"] = "JsonConverter"
	c.copied = func() string {
		var values []string
		c.must(c.mongo.Database("shop").Collection(c.name).Distinct(c.Context(), "v", bson.M{}).Decode(&values))
		return fmt.Sprint(values)
	}
}

func redisSink(c *peerCase) {
	c.target, c.config = local(c.redis.Port), map[string]string{"redis.uri": "redis://" + c.relay.Address, "redis.command": "HSET"}
	c.copied = func() string { return c.redis.Query("KEYS", "*") }
}

func (c *peerCase) onS3() {
	c.target = c.s3.EndpointURL().Host
	c.config = map[string]string{"store.url": "http://" + c.relay.Address, "s3.region": "us-east-1", "s3.bucket.name": "files",
		"aws.access.key.id": icebergtest.Key, "aws.secret.access.key": icebergtest.Secret, "format.class": "JsonFormat", "topics.dir": c.name}
}

func s3Source(c *peerCase) {
	c.onS3()
	c.config["s3.poll.interval.ms"], c.topic = "500", c.name
	c.add = func(n int) {
		name, text := fmt.Sprintf("%s/%[1]s/partition=0/%[1]s+0+%010d.json", c.name, n), fmt.Sprintf("%q\n", item(n))
		_, err := c.s3.PutObject(c.Context(), "files", name, strings.NewReader(text), int64(len(text)), minio.PutObjectOptions{})
		c.must(err)
	}
}

func s3Sink(c *peerCase) {
	c.onS3()
	c.config["flush.size"] = "1"
	c.copied = func() (all string) {
		for file := range c.s3.ListObjects(c.Context(), "files", minio.ListObjectsOptions{Prefix: c.name, Recursive: true}) {
			object, err := c.s3.GetObject(c.Context(), "files", file.Key, minio.GetObjectOptions{})
			c.must(err)
			all += contentOf(object)
		}
		return all
	}
}

// icebergSink has one of its two peers behind the relay.
func icebergSink(c *peerCase, option, peer string) {
	c.target, c.config = peer, c.lake.Config()
	c.config[option], c.config["iceberg.control.commit.interval-ms"] = "http://"+c.relay.Address, "1000"
	c.copied = func() string {
		return fmt.Sprint(c.python.Run(c, c.lake.Table("default."+c.name), "result = table and table.scan().to_arrow()"))
	}
}
