package apply

import (
	"fmt"
	"net/http"
	"strings"
)

// Slot is the replication slot of a source, as the REST API reports it.
type Slot struct {
	Name, Database, Server string
	SharedWith             []string `json:"shared_with"` // other connectors
}

// Remains says what becomes of the slot when its source is deleted.
func (s *Slot) Remains() string {
	text := fmt.Sprintf("the replication slot %s stays in the database %s at %s", s.Name, s.Database, s.Server)
	if len(s.SharedWith) > 0 {
		return text + ", for the connector " + s.SharedWith[0]
	}
	return fmt.Sprintf("%s, whose disk it will fill; unless a connector will use it again, run SELECT pg_drop_replication_slot('%s') there",
		text, strings.ReplaceAll(s.Name, "'", "''"))
}

// slotWarnings names the slot that stays when a connector is deleted.
func (p *planner) slotWarnings(connector string) []string {
	var has struct{ Slot *Slot }
	err := p.Connect(p.ctx, http.MethodGet, connectorPath(connector)+"/slot", nil, &has)
	if err != nil || has.Slot == nil { // Kafka Connect and older nodes lack the resource
		return nil
	}
	return []string{has.Slot.Remains()}
}
