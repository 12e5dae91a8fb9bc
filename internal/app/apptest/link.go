package apptest

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Link starts another cluster with a topic, and copies that with a link of the same name.
func (b *Browser) Link(name string) {
	b.T.Helper()
	source := StartConsole(b.T)
	source.Fill(name, 3)
	command := wire.LinkCommand{Action: wire.CreateLink, Name: name,
		Spec: wire.LinkSpec{From: source.Daemon.Addresses()[0].String(), Topics: []string{name}}}
	if _, err := admin.New(b.Kafka(), time.Minute).Links.ControlLink(b.T.Context(), command, time.Minute, nil); err != nil {
		b.T.Fatal(err)
	}
	b.Until("GET /metrics", `gregor_link_lag_offsets{link="`+name+`"} 0`)
}
