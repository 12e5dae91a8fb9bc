//go:build integration

package operations

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const formerRecord = "of-the-former-owner"

// trashFormerTopic deletes the topic orders with one record, and returns its entry and its id.
func trashFormerTopic(c *cluster) (entry string, id kafka.TopicID) {
	c.Run("gregor topic create orders -p 1 && gregor produce orders %s", formerRecord)
	client := c.Client()
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(c.Context(), "orders")
	c.Check(err)
	return c.Find(c.Run("gregor topic delete orders"), `gregor trash restore (\w+)`), kafka.TopicID(topics["orders"].ID)
}

// readTrashAsClient sends the nodes' request for an entry's records on a connection that a client has logged in.
func readTrashAsClient(c *cluster, entry string, id kafka.TopicID) string {
	probe := c.Client()
	config, _ := probe.OptValue(kgo.DialTLSConfig).(*tls.Config)
	probe.Close()
	var conn net.Conn
	client := c.Client(kgo.DialTLSConfig(nil), kgo.Dialer(func(ctx context.Context, network, address string) (_ net.Conn, err error) {
		if config != nil {
			conn, err = (&tls.Dialer{Config: config}).DialContext(ctx, network, address)
		} else {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
		}
		return conn, err
	}))
	defer client.Close()
	c.Check(client.Ping(c.Context()))
	answer, err := peer.Exchange(conn, wire.NewServiceRequest(wire.ReadTrash, map[string]any{"Entry": entry, "ID": metadata.PartitionID{Topic: id}}))
	return fmt.Sprintf("%q, %v", answer, err)
}

func TestNewOwnerCannotReadTheDeletedTopic(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.Add()
	startSecure(c)
	entry, id := trashFormerTopic(c)
	c.Run("gregor topic create payroll -p 1 && gregor produce payroll x && gregor topic delete payroll")
	c.Run("gregor user create shop")
	owner := c.Client()
	defer owner.Close()
	rights := kadm.NewACLs().Allow("User:shop").AllowHosts().Topics("orders").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll)
	_, err := kadm.NewClient(owner).CreateACLs(c.Context(), rights)
	c.Check(err)

	shop := *c
	shop.Env = []string{"GREGOR_CLIENT=" + c.Home + "/shop/java.properties"}
	properties := output(c, "cat shop/java.properties")
	login, err := kit.ParseClientProperties(properties)
	c.Check(err)
	shop.Login, err = login.Options()
	c.Check(err)
	shop.Run("gregor topic create orders -p 1 && gregor produce orders own")

	if entries := trashEntries(&shop); len(entries) != 1 || entries[0].ID != entry || len(trashEntries(c)) != 2 {
		t.Errorf("the user sees %+v, want only the entry for orders", entries)
	}
	for _, command := range []string{"restore %s --as orders-old", "restore %s --replace", "empty %s"} {
		c.Find(runRefused(&shop, "gregor trash "+fmt.Sprintf(command, entry)), "(?i)alter")
	}

	console := func(method, path, body string) string {
		return c.Run(`curl -s -w ' status=%%{http_code}' --cacert %s/secrets/ca.pem -u 'shop:%s' -X %s -H 'Content-Type: application/json' -d '%s' 'https://%s/v1%s'`,
			n.Dir, c.Find(properties, `password="([^"]+)"`), method, body, n.HTTP, path)
	}
	c.Find(console("POST", "/trash/"+entry+"/restore", `{"as":"orders-old"}`), "status=403")
	c.Find(console("DELETE", "/trash/"+entry, ""), "status=403")
	if listed := console("GET", "/trash", ""); !strings.Contains(listed, entry) || strings.Contains(listed, "payroll") {
		t.Error("the console must list only the entry for orders")
	}
	if page := console("GET", "/topics/orders/records?order=oldest", ""); !strings.Contains(page, `"own"`) || strings.Contains(page, formerRecord) {
		t.Error("the console must show only the new topic's record")
	}

	client := shop.Client()
	defer client.Close()
	fetch := kmsg.NewPtrFetchRequest()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	fetched, err := fetch.RequestWith(c.Context(), client.SeedBrokers()[0])
	c.Check(err)
	if p := fetched.Topics[0].Partitions[0]; p.ErrorCode != kerr.UnknownTopicID.Code || len(p.RecordBatches) > 0 {
		t.Errorf("a fetch with the deleted topic's id gets %+v", p)
	}

	open := startCluster(t, 1) // without security, the request works
	openEntry, openID := trashFormerTopic(open)
	c.Find(readTrashAsClient(open, openEntry, openID), formerRecord)
	if answer := readTrashAsClient(&shop, entry, id); strings.Contains(answer, formerRecord) {
		t.Errorf("the nodes' request gets %s", answer)
	}
	c.Find(shop.Run("gregor consume orders -e"), "^own$")

	c.Run("gregor trash restore %s --as former --timeout 100s && gregor trash empty %[1]s", entry)
	c.Find(c.Run("gregor consume former -e"), formerRecord)
	runRefused(&shop, "gregor consume former -e")
	for _, filter := range []string{
		`.type == "gregor.authorization" and .data.principal == "User:shop" and .data.operation == "Alter"`,
		`.data.principal == "User:admin" and (.data.change | .Trash == "restore" and .Entry == "` + entry + `" and .Topic == "former")`,
		`.data.principal == "User:admin" and (.data.change | .Trash == "empty" and .Entry == "` + entry + `")`,
	} {
		c.Eventually("the audit log has an entry with "+filter, c.Succeeds(fmt.Sprintf("jq -c 'select(%s)' %s/audit.log | grep .", filter, n.Dir)))
	}
}
