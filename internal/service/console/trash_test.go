package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestConsoleRestoresFromTheTrash(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("GET /v1/trash", "", `"retention_seconds":86400`, `"items":[]`)
	b.Fill("orders", 9)
	b.Want("DELETE /v1/topics/orders?dry_run=true", "", "Topic orders loses 9 records. Recently written by",
		"The trash keeps the topic for 24 hours.")
	deleted := apptest.Fetch[console.Change](b, "DELETE /v1/topics/orders", "")
	id, found := strings.CutPrefix(deleted.Undo, "gregor trash restore ")
	if !found || deleted.Irreversible {
		t.Fatalf("%+v", deleted)
	}
	b.Want("GET /v1/trash", "", `"id":"`+id+`","topic":"orders","cause":"deleted"`, `"records":9`)

	restore := "POST /v1/trash/" + id + "/restore"
	b.Want("POST /v1/trash/nothing/restore", "{}", "404", "not_found")
	b.Want(restore, `{"as":"my topic"}`, "409", "cannot create")
	b.Fill("orders", 2)
	b.Want(restore, "{}", "409", "topic_exists", `"field":"as"`)
	b.Want(restore+"?dry_run=true", `{"replace":true}`, "200", "Topic orders loses 2 records", "--replace")
	b.Want("GET /v1/trash", "", `"restore":null`)
	b.Want(restore, `{"replace":true,"keep_forever":true}`, "200")
	b.Until("GET /v1/trash", "restored as orders")
	b.Until("GET /v1/topics/orders", `"records":9`)
	b.Until("GET /v1/topics/orders", `"retention_ms":-1`)

	b.Want("DELETE /v1/trash?dry_run=true", "", "2 entries are discarded", `"irreversible":true`)
	b.Want("DELETE /v1/trash/"+id, "", "1 entry is discarded")
	b.Want(restore, "{}", "404")
}

func TestConsoleSaysHowToSetOffsetsBack(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 9)
	commits := map[admin.TopicPartition]admin.Commit{{Topic: "orders"}: {Offset: 1}}
	if err := admin.New(b.Kafka(), time.Minute).Groups.Commit(t.Context(), "billing", commits); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/groups", "billing")
	b.Want("POST /v1/groups/billing/offsets", `{"topic":"orders","partitions":[0],"to":"2"}`, `"undo":"gregor group reset billing --create --offsets=orders:0=1"`)
	b.Want("DELETE /v1/groups/billing", "", `"undo":"gregor group reset billing --create --offsets=orders:0=2"`)
}
