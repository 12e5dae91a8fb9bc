package icebergsink

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

// warningWith returns the warning of a task that has caught up, which must have a text.
func (l *lake) warningWith(text string) string {
	l.Helper()
	k := l.start()
	ok(k.catchUp())
	wantError(l, k.warning(), text)
	return k.warning().Error()
}

func TestRemediesForTypesInsideText(t *testing.T) {
	nested := object{"at": object{"zip": int64(1)}}
	begin := func(t *testing.T, remedy string) *lake {
		l := newLake(t, typesOption+"=at.zip:string")
		l.produce(nil, nested)
		l.warningWith(remedy)
		return l
	}
	t.Run("remove", func(t *testing.T) {
		l := begin(t, "inside a text column; remove them from column-types")
		l.produce(nil, nested)
		delete(l.config, typesOption)
		k := l.start()
		ok(k.catchUp())
		k.wantNoWarning()
		l.wantRows(l.scan("at"), `{"zip":1}`, `{"zip":1}`)
	})
	t.Run("flatten", func(t *testing.T) {
		l := begin(t, "with the Flatten transformation")
		flatten := must(transform.New(map[string]string{"transforms": "f", "transforms.f.type": "Flatten$Value"}))
		r := l.produce(nil, nested)
		*r = *must(flatten.Apply(r))
		k := l.start()
		ok(k.catchUp())
		k.wantNoWarning()
		l.wantColumn(rows.ColumnName("at.zip"), "string")
	})
}

func TestRebuiltTableKeepsItsOwnPartitioning(t *testing.T) {
	l := newLake(t, "topics=orders", ownPartitionOption("default.orders")+"=bucket(shop,4)")
	l.produce(nil, structOf("", "shop", int32(1), "zip", int32(1)))
	ok(l.start().catchUp())
	l.set(typesOption + "=zip:string")
	l.produce(nil, structOf("", "shop", int32(2), "zip", int32(2)))
	remedy := strings.Split(l.warningWith(" in place of "), "; ")[1]
	settings, replaced, _ := strings.Cut(remedy, " in place of ")
	delete(l.config, replaced)
	l.follow(settings)
	l.wantColumn("zip", "string")
	l.wantRows(l.scan("zip"), "1", "2")
	if table := l.load(); !table.WasPartitionedBy("bucket(shop,4)") {
		t.Errorf("the new table has the partitioning %q", table.PartitionBy())
	}
}

func TestWholeRowsInANewTopicEndTheWarningAboutUpdates(t *testing.T) {
	const newTopic = "new_orders"
	l := newUpserts(t)
	l.event(0, 1)
	l.event(0, 1).Value.(*connect.Struct).Set("after", nil)
	ok(l.start().catchUp())
	wantError(t, errors.New(fmt.Sprint(l.start().status().Warnings)), "send whole rows with a new topic.prefix")

	l.log = nil
	for range 2 {
		r := l.event(0, 1)
		r.Topic, r.Origin = newTopic, newTopic
	}
	l.set("topics=" + newTopic)
	k := l.newTask()
	k.sink = must(Plugin("", l.pool).Sink(k.ctx, l.config)).(*sink)
	must(k.Open(k.ctx, newTopic))
	ok(k.Put(k.ctx, l.log))
	must(k.Commit(k.ctx, newTopic, host.TablePosition{Topic: newTopic, Partitions: []host.PartitionMark{{Next: 2}}}))
	if s := k.status(); s.Rows != 1 || len(s.Warnings) > 0 {
		t.Errorf("after the remedy, the status is %+v", s)
	}
}
