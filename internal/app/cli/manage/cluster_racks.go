package manage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// rackTraffic is what the nodes that report it have sent within and between racks, since each of them started.
type rackTraffic struct {
	Nodes int `json:"nodes"`
	wire.RackTraffic
}

// sumRackTraffic returns nil if the cluster has no racks, or if no node reports its traffic.
func sumRackTraffic(brokers []admin.Broker) *rackTraffic {
	var sum rackTraffic
	for _, b := range brokers {
		if b.Health.Sent != nil {
			sum.Add(*b.Health.Sent)
			sum.Nodes++
		}
	}
	if sum.Nodes == 0 || !slices.ContainsFunc(brokers, func(b admin.Broker) bool { return b.Rack != nil }) {
		return nil
	}
	return &sum
}

func writeRackTraffic(w *strings.Builder, brokers []admin.Broker) error {
	sum := sumRackTraffic(brokers)
	if sum == nil {
		return nil
	}
	w.WriteString("\nrecords sent since each node started")
	if sum.Nodes < len(brokers) {
		fmt.Fprintf(w, "; only %d of %d nodes report them", sum.Nodes, len(brokers))
	}
	w.WriteString("\n")
	t := command.NewTable("TO", "SAME RACK", "OTHER RACK", "UNKNOWN")
	add := func(to string, b wire.RackBytes) {
		t.Add(to, bytesize.Format(b.SameRack), bytesize.Format(b.OtherRack), bytesize.Format(b.Unknown))
	}
	add("consumers", sum.Consumers)
	add("followers", sum.Followers)
	return t.Write(w)
}
