//go:build integration

package roundtrip

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

func TestCopyIsRightOrTheUserIsTold(t *testing.T) {
	t.Parallel()
	postgres, mariadb := startPostgres(t), startMariaDB(t)
	for name, test := range map[string]func(*crossCopy){
		"restored": restoreTopic, "multiplied": widenWithOtherValues, "rekeyed": changeKeyWithoutAnIndex, "deleted": deleteBetweenDefaults,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startCrossCopy(t, name, postgres, mariadb)
			c.execute("CREATE TABLE shop_item (id int PRIMARY KEY, qty int NOT NULL)", "INSERT INTO shop_item VALUES (1, 100), (2, 200)")
			c.connect()
			c.awaitEqual()
			test(c)
		})
	}
}

func restoreTopic(c *crossCopy) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.broker))
	c.check(err)
	defer client.Close()
	trash := admin.New(client, time.Minute).Trash
	deleteAndRestore := func(meanwhile func()) {
		_, err := c.cluster.DeleteTopic(c.Context(), c.topicOf("shop_item"))
		c.check(err)
		list, err := trash.List(c.Context(), wire.TrashQuery{})
		c.check(err)
		meanwhile()
		_, err = trash.Restore(c.Context(), wire.TrashCommand{ID: list.Entries[0].ID, Replace: true}, time.Minute, func(wire.TrashRestore) {})
		c.check(err)
	}
	deleteAndRestore(func() {})
	c.execute("UPDATE shop_item SET qty = 101 WHERE id = 1")
	c.awaitEqual()
	deleteAndRestore(func() {
		c.execute("UPDATE shop_item SET qty = 102 WHERE id = 1")
		c.await("source", func() bool { return len(c.fold("shop_item", []string{"id"}).rows) == 2 }) // a repair has filled the new topic
	})
	c.await("source", func() bool { return slices.Contains(c.fold("shop_item", []string{"qty"}).rows, "102") })
	c.awaitEqual()
}

func widenWithOtherValues(c *crossCopy) {
	c.execute("ALTER TABLE shop_item ALTER qty TYPE bigint USING qty * 100")
	c.awaitEqual()
}

func changeKeyWithoutAnIndex(c *crossCopy) {
	c.execute("ALTER TABLE shop_item REPLICA IDENTITY FULL")
	c.check(connecttest.Call("PATCH", c.url+"/connectors/source/config", map[string]string{"message.key.columns": "public.shop_item:qty"}))
	advisesDeletion := func() bool {
		return strings.Contains(fmt.Sprint(c.status("source").Mismatches[0].Remedies("source")), "delete its topic")
	}
	if c.awaitMismatch("the key has changed"); advisesDeletion() {
		c.Fatal("the remedy deletes what no repair can bring back")
	}
	c.awaitMismatch("no key that is known to be unique")
	c.execute("CREATE UNIQUE INDEX ON shop_item (qty)")
	c.awaitMismatch("gregor schema level none --subject rekeyed.public.shop_item-key")
	c.check(connecttest.Call("PUT", c.registry+"/config/rekeyed.public.shop_item-key", map[string]string{"compatibility": "NONE"}))
	c.tell("source", "restart?includeTasks=true")
	connecttest.Eventually(c, advisesDeletion, "the remedy keeps the topic")
	c.stop("sink")
	_, err := c.cluster.DeleteTopic(c.Context(), c.topicOf("shop_item"))
	c.check(err)
	execute(c.T, c.copyDB, "DROP TABLE "+c.copies()+".shop_item")
	c.tell("sink", "resume")
	c.restart("source")
	c.awaitEqual()
}

func deleteBetweenDefaults(c *crossCopy) {
	c.execute("INSERT INTO shop_item VALUES (3, 300)", "ALTER TABLE shop_item ADD size int", "DELETE FROM shop_item WHERE id = 3")
	c.execute("ALTER TABLE shop_item ALTER size SET DEFAULT 8", "UPDATE shop_item SET qty = 101 WHERE id = 1")
	c.awaitEqual()
}
