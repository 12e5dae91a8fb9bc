//go:build integration

package builtin_test

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// collisionCase is a source with three tables that get one topic.
type collisionCase struct {
	*testing.T
	worker string
	broker string
	name   string // of the connector; its topics and schemas begin with it
	config map[string]string
	tables [3]string
	insert func(table string, n int) // creates the table if necessary
	run    func(script string)

	reader *kgo.Client
	topics map[string]string // by item
}

func TestTablesShareNoTopicByAccident(t *testing.T) {
	pg, my, mongo := connecttest.StartPostgres(t), connecttest.StartMariaDB(t), connecttest.StartMongoDB(t)
	second := connecttest.StartPostgres(t) // a server has too few replication slots for all cases
	node := gregortest.Start(t)
	broker := node.Addr()
	worker, _ := workertest.Start(t, broker, builtin.Plugins("4.4.0", 1<<30, 1<<30)...)
	for name, test := range map[string]func(*collisionCase){
		"postgres":  func(c *collisionCase) { c.capturePostgres(pg); c.collideLater() },
		"mariadb":   func(c *collisionCase) { c.captureMySQL(my); c.collideLater() },
		"queried":   func(c *collisionCase) { c.query(pg, "incrementing"); c.collideLater(); c.resetOffsets() },
		"bulk":      func(c *collisionCase) { c.query(pg, "bulk"); c.collideLater() },
		"mongodb":   func(c *collisionCase) { c.captureMongo(mongo); c.collideLater() },
		"snapshot":  func(c *collisionCase) { c.capturePostgres(pg); c.collideAtOnce() },
		"avro":      func(c *collisionCase) { c.capturePostgres(pg); c.useAvro(node.RegistryURL()); c.collideAtOnce() },
		"dump":      func(c *collisionCase) { c.captureMySQL(my); c.collideAtOnce() },
		"tasks":     func(c *collisionCase) { c.query(pg, "incrementing"); c.collideAtOnce() },
		"routed":    func(c *collisionCase) { c.capturePostgres(pg); c.mergeOnPurpose() },
		"dots":      func(c *collisionCase) { c.capturePostgres(pg); c.differInDots() },
		"namesakes": func(c *collisionCase) { c.capturePostgres(pg); c.haveOneName() },
		"keyless":   func(c *collisionCase) { c.query(pg, "incrementing"); c.keyOtherTopics(); c.shareWithoutKeys() },
		"heaps":     func(c *collisionCase) { c.capturePostgres(second); c.createHeaps(); c.shareWithoutKeys() },
		"rekeyed":   func(c *collisionCase) { c.capturePostgres(second); c.createHeaps(); c.keyByTransformation() },
		"filtered":  func(c *collisionCase) { c.capturePostgres(second); c.dropByTransformation() },
		"renamed":   func(c *collisionCase) { c.capturePostgres(second); c.rename("ALTER TABLE %s RENAME TO товары") },
		"moved":     func(c *collisionCase) { c.captureMySQL(my); c.rename("RENAME TABLE %s TO moved.товары") },
		"earlier":   func(c *collisionCase) { c.capturePostgres(second); c.renameUnchecked() },
		"replaced":  func(c *collisionCase) { c.capturePostgres(second); c.replace() },
		"successor": func(c *collisionCase) { c.captureMySQL(my); c.replaceUnnoticed() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reader, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeRegex(), kgo.ConsumeTopics("^"+name),
				kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second),
				kgo.FetchMaxWait(300*time.Millisecond))
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			test(&collisionCase{T: t, worker: worker, broker: broker, name: name, reader: reader, topics: map[string]string{}})
		})
	}
}

func (c *collisionCase) onSQL(query func(string) ([]string, error)) {
	c.tables = [3]string{c.name + ".заказы", c.name + ".товары", c.name + ".склады"}
	c.run = func(script string) {
		if _, err := query(script); err != nil {
			c.Fatal(err)
		}
	}
	c.insert = func(table string, n int) {
		schema := regexp.MustCompile(`^(".*?"|\w+)`).FindString(table)
		const script = `CREATE SCHEMA IF NOT EXISTS %s; CREATE TABLE IF NOT EXISTS %s (id int PRIMARY KEY, v text);
			INSERT INTO %[2]s VALUES (%d, '%s')`
		c.run(fmt.Sprintf(script, schema, table, n, item(n)))
	}
}

func (c *collisionCase) capturePostgres(pg *connecttest.Postgres) {
	c.onSQL(pg.Query)
	c.config = map[string]string{"connector.class": "PostgresConnector", "database.hostname": "127.0.0.1",
		"database.port": fmt.Sprint(pg.Port), "database.user": "postgres", "database.dbname": "postgres",
		"slot.name": c.name, "publication.name": c.name, "table.include.list": c.name + ".*",
		"publication.autocreate.mode": "all_tables"} // the first row of a new table is a change event
}

func (c *collisionCase) captureMySQL(my *connecttest.MariaDB) {
	c.onSQL(my.Query)
	c.config = map[string]string{"connector.class": "MariaDbConnector", "database.hostname": "127.0.0.1",
		"database.port": fmt.Sprint(my.Port), "database.user": "root", "database.include.list": c.name}
}

func (c *collisionCase) query(pg *connecttest.Postgres, mode string) {
	c.onSQL(pg.Query)
	c.tables = [3]string{c.name + "1.orders", c.name + "2.orders", c.name + "3.orders"}
	c.config = map[string]string{"connector.class": "JdbcSourceConnector", "connection.user": "postgres",
		"connection.url": "jdbc:postgresql://" + local(pg.Port) + "/postgres", "table.whitelist": strings.Join(c.tables[:], ","),
		"mode": mode, "incrementing.column.name": "id", "poll.interval.ms": "500", "table.poll.interval.ms": "500", "tasks.max": "2",
		"transforms": "key", "transforms.key.type": "ValueToKey", "transforms.key.fields": "id"}
}

func (c *collisionCase) captureMongo(mongo *connecttest.MongoDB) {
	c.tables = [3]string{"a.b_c_d", "a_b.c_d", "a_b_c.d"}
	c.config = map[string]string{"connector.class": "MongoSourceConnector", "connection.uri": mongo.URI(),
		"topic.separator": "_", "startup.mode": "copy_existing", "poll.await.time.ms": "200"}
	c.insert = func(table string, n int) {
		database, collection, _ := strings.Cut(table, ".")
		if _, err := mongo.Database(database).Collection(collection).InsertOne(c.Context(), bson.M{"v": item(n)}); err != nil {
			c.Fatal(err)
		}
	}
}

func (c *collisionCase) useAvro(registry string) {
	c.config["value.converter"], c.config["value.converter.schema.registry.url"] = "AvroConverter", registry
}

// collideLater follows each remedy: for a new table, the override, and for a topic that has two tables.
func (c *collisionCase) collideLater() {
	c.insert(c.tables[0], 1)
	c.apply("")
	c.expectTopics(1, 1)

	c.insert(c.tables[1], 2)
	rename, _ := c.awaitRemedies("FAILED")
	c.apply(rename)
	c.expectTopics(2, 1, 2)
	if !strings.HasPrefix(c.topicOf(2), c.topicOf(1)) {
		c.Errorf("the new topic is no variant of the old one: %v", c.topics)
	}

	c.insert(c.tables[2], 3)
	_, share := c.awaitRemedies("FAILED")
	c.apply(share)
	c.expectTopics(1, 1, 3)

	c.apply("'topic.shared.list='")
	rename, _ = c.awaitRemedies("RUNNING")
	c.insert(c.tables[2], 4)
	if c.topicOf(4) != c.topicOf(1) {
		c.Errorf("the topic has not kept its name: %v", c.topics)
	}
	c.apply(rename)
	c.awaitHealth()
	for i, table := range c.tables {
		c.insert(table, 5+i)
	}
	c.expectTopics(4, 1, 5, 6, 7)
	c.expectTopics(1, 2, 6)
}

// collideAtOnce needs one remedy for all tables.
func (c *collisionCase) collideAtOnce() {
	c.config["errors.tolerance"] = "all"
	c.fillAndStart()
	rename, _ := c.awaitRemedies("FAILED")
	c.apply(rename)
	c.expectTopics(3, 1, 2, 3)
	c.awaitWarning("names no table", false)
	c.apply(`'topic.table.map={"no.such": "x"}' 'topic.shared.list=.*'`)
	c.awaitWarning("names no table", true)
}

// resetOffsets fills the new topics of a source that queries.
func (c *collisionCase) resetOffsets() {
	c.awaitWarning("lacks the earlier rows", true)
	for _, step := range [][2]string{{"PUT", "/stop"}, {"DELETE", "/offsets"}, {"PUT", "/resume"}} {
		harness.Retry(c, func() error { return connecttest.Call(step[0], c.worker+"/connectors/"+c.name+step[1], nil) })
	}
	delete(c.topics, item(1))
	c.expectTopics(1, 1, 5)
	c.awaitWarning("lacks the earlier rows", false)
}

// awaitWarning returns the status from the text to the end of its first remedies.
func (c *collisionCase) awaitWarning(text string, isWanted bool) (rest string) {
	c.Helper()
	harness.Retry(c, func() error {
		var status any
		err := workertest.Call("GET", c.worker+"/connectors/"+c.name+"/status", nil, &status)
		_, after, isFound := strings.Cut(fmt.Sprint(status), text)
		if isFound != isWanted {
			return fmt.Errorf("the status is %v", status)
		}
		rest, _, _ = strings.Cut(after, text)
		return err
	})
	return rest
}

func (c *collisionCase) mergeOnPurpose() {
	maps.Copy(c.config, map[string]string{"transforms": "all", "transforms.all.type": "RegexRouter",
		"transforms.all.regex": ".*", "transforms.all.replacement": c.name})
	c.fillAndStart()
	c.expectTopics(1, 1, 2, 3)
}

func (c *collisionCase) differInDots() {
	c.tables = [3]string{"dots.a_b", "dots_a.b", "dots.other"}
	c.collideAtOnce()
}

func (c *collisionCase) haveOneName() {
	c.insert(`namesakes."a.b"`, 1)
	c.apply("")
	c.expectTopics(1, 1)
	c.insert(`"namesakes.a".b`, 2)
	exclude, _ := c.awaitRemedies("FAILED")
	c.apply(exclude)
	c.insert(`namesakes."a.b"`, 3)
	c.expectTopics(1, 1, 3)
	if topic := c.topics[item(2)]; topic != "" {
		c.Errorf("%s has the other table's row", topic)
	}
}

// createHeaps creates the tables without primary keys.
func (c *collisionCase) createHeaps() {
	for _, table := range c.tables {
		c.run(fmt.Sprintf("CREATE SCHEMA IF NOT EXISTS %s; CREATE TABLE %s (id int, v text); ALTER TABLE %[2]s REPLICA IDENTITY FULL",
			c.name, table))
	}
}

func (c *collisionCase) keyOtherTopics() {
	maps.Copy(c.config, map[string]string{"transforms.key.predicate": "other", "predicates": "other",
		"predicates.other.type": "TopicNameMatches", "predicates.other.pattern": "other"})
}

// shareWithoutKeys ends the warning with each of its remedies.
func (c *collisionCase) shareWithoutKeys() {
	const warning = "a sink that upserts"
	c.insert(c.tables[0], 1)
	c.insert(c.tables[1], 2)
	c.apply("")
	c.expectTopics(1, 1, 2)
	c.insert(c.tables[2], 3)
	c.expectTopics(1, 1, 3)

	_, share, _ := strings.Cut(c.awaitWarning(warning, true), "; or,")
	c.apply(share)
	c.awaitWarning(warning, false)
	c.insert(c.tables[0], 4)
	c.expectTopics(1, 1, 4)
	c.awaitWarning(warning, false)

	c.apply("'topic.shared.list='")
	rename, _, _ := strings.Cut(c.awaitWarning(warning, true), "; or,")
	c.apply(rename)
	c.awaitWarning(warning, false)
	for i, table := range c.tables {
		c.insert(table, 5+i)
	}
	c.expectTopics(3, 5, 6, 7)
	c.awaitWarning(warning, false)
}

func (c *collisionCase) keyByTransformation() {
	maps.Copy(c.config, map[string]string{"transforms": "row,key", "transforms.row.type": "ExtractNewRecordState",
		"transforms.key.type": "ValueToKey", "transforms.key.fields": "id"})
	c.collideAtOnce()
}

func (c *collisionCase) dropByTransformation() {
	c.insert(c.tables[0], 1)
	c.apply("")
	c.expectTopics(1, 1)
	c.apply(`'transforms=drop' 'transforms.drop.type=Filter' 'transforms.drop.predicate=long' 'predicates=long'
		'predicates.long.type=TopicNameMatches' 'predicates.long.pattern=.*______' 'topic.table.map={"no.such": "x"}'`)
	c.awaitWarning("names no table", true) // the task has restarted
	c.insert(c.tables[1], 2)
	c.insert(c.name+".other", 3)
	c.expectTopics(2, 1, 3)
}

// rename gives the first table the name of the second. A new table with the old name is another table.
func (c *collisionCase) rename(statement string) {
	c.insert(c.tables[0], 1)
	c.apply("")
	c.expectTopics(1, 1)
	c.run(fmt.Sprintf(statement, c.tables[0]))
	c.insert(c.tables[1], 2)
	c.expectTopics(1, 1, 2)
	c.insert(c.tables[0], 3)
	c.awaitRemedies("FAILED")
}

// renameUnchecked leaves both names in the ledger, as version 0.7 does.
func (c *collisionCase) renameUnchecked() {
	c.insert(c.tables[0], 1)
	c.apply("'topic.shared.list=.*'")
	c.expectTopics(1, 1)
	c.run("ALTER TABLE " + c.tables[0] + " RENAME TO товары")
	c.insert(c.tables[1], 2)
	c.expectTopics(1, 1, 2)
	c.apply(`'topic.shared.list=' 'topic.table.map={"no.such": "x"}'`)
	c.awaitWarning("names no table", true) // the task has restarted
	c.insert(c.tables[1], 3)
	c.expectTopics(1, 1, 3)
}

// replace drops a table, whose rows stay in the topic.
func (c *collisionCase) replace() {
	c.insert(c.tables[0], 1)
	c.apply("")
	c.expectTopics(1, 1)
	c.run("DROP TABLE " + c.tables[0])
	c.awaitWarning("dropped or renamed", true)
	c.insert(c.tables[1], 2)
	c.awaitRemedies("FAILED")
}

// replaceUnnoticed is replace for MySQL, whose catalog cannot tell that from a rename. The topic must lose the old rows.
func (c *collisionCase) replaceUnnoticed() {
	c.insert(c.tables[0], 1)
	c.apply("")
	c.expectTopics(1, 1)
	c.run("DROP TABLE " + c.tables[0])
	c.insert(c.tables[1], 2)
	c.expectTopics(1, 1, 2)
	connecttest.ReadChanges(c.T, c.broker, c.topicOf(1), func(change connecttest.Change) bool { return change.Op == "d" })
}

func (c *collisionCase) fillAndStart() {
	for i, table := range c.tables {
		c.insert(table, 1+i)
	}
	c.apply("")
}

// apply adds the quoted settings in a text to the connector.
func (c *collisionCase) apply(remedy string) {
	c.config["topic.prefix"] = c.name
	maps.Copy(c.config, connecttest.Settings(remedy))
	connecttest.Create(c, c.worker, c.name, c.config)
}

// problems returns the errors and critical problems of the tasks, by their state.
func (c *collisionCase) problems() map[string]string {
	return connecttest.Problems(c.worker + "/connectors/" + c.name)
}

func (c *collisionCase) awaitRemedies(state string) (first, override string) {
	c.Helper()
	harness.Retry(c, func() error {
		problems := c.problems()
		if first, override, _ = strings.Cut(problems[state], "; or,"); first == "" {
			return fmt.Errorf("no %s task has a problem: %v", state, problems)
		}
		return nil
	})
	c.Log(first, override)
	return first, override
}

func (c *collisionCase) awaitHealth() {
	c.Helper()
	harness.Retry(c, func() error {
		if problems := c.problems(); !maps.Equal(problems, map[string]string{"RUNNING": ""}) {
			return fmt.Errorf("the tasks are %v", problems)
		}
		return nil
	})
}

// topicOf returns the first topic that gets an item.
func (c *collisionCase) topicOf(n int) string {
	c.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	items := regexp.MustCompile(`item\d`)
	for c.topics[item(n)] == "" {
		if ctx.Err() != nil {
			c.Fatalf("%s has not arrived: %v", item(n), c.problems())
		}
		for r := range c.reader.PollFetches(ctx).RecordsAll() {
			if found := string(items.Find(r.Value)); c.topics[found] == "" {
				c.topics[found] = r.Topic
			}
		}
	}
	return c.topics[item(n)]
}

// expectTopics expects items in so many topics, and no problem.
func (c *collisionCase) expectTopics(want int, items ...int) {
	c.Helper()
	var topics []string
	for _, n := range items {
		topics = append(topics, c.topicOf(n))
	}
	slices.Sort(topics)
	if len(slices.Compact(topics)) != want {
		c.Fatalf("the items %v are not in %d topics: %v", items, want, c.topics)
	}
	c.awaitHealth()
}
