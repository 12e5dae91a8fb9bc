package admin

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	minSuggestedBytes = 10_000 // per second
	suggestedCPU      = "10"   // percent; nodes do not measure the time of clients that have no such quota
)

// quotaCommand returns a command that halves a row's traffic on its busiest node, because each node enforces quotas on its
// own. It returns "" if no quota applies to just that client.
func quotaCommand(q wire.UsageQuery, key wire.UsageKey, peak TopRates) string {
	byClient := slices.Contains(q.By, wire.ByUser) || slices.Contains(q.By, wire.ByClientID)
	if !byClient || q.Sort == wire.MeasureConnections {
		if key.Address == "" || peak.Connections < 2 { // the only quota of an address is on new connections
			return ""
		}
		return diagnose.Command("quota", "set", "ip="+key.Address, "--connections", strconv.Itoa(int(peak.Connections/2)))
	}
	entity := quotaEntityOf(cmp.Or(key.User, q.Only.User), cmp.Or(key.ClientID, q.Only.ClientID), q.By)
	if len(entity) == 0 {
		return ""
	}
	return diagnose.Command(slices.Concat([]string{"quota", "set"}, entity, suggestedLimit(q.Sort, peak))...)
}

func quotaEntityOf(user, clientID string, by []wire.Dimension) (entity []string) {
	if strings.HasPrefix(user, auth.NodeType+":") { // nodes have no quotas
		return nil
	}
	needsClientID := clientID != "" || slices.Contains(by, wire.ByClientID)
	needsUser := !needsClientID || user != "" && user != auth.Anonymous.Name
	if needsUser && !fitsQuotaCommand(user) || needsClientID && !fitsQuotaCommand(clientID) {
		return nil
	}
	if needsUser {
		entity = append(entity, "user="+user)
	}
	if needsClientID {
		entity = append(entity, "client-id="+clientID)
	}
	return entity
}

// fitsQuotaCommand reports whether a printed command would mean exactly this name. A client that calls itself * must not
// lead an operator to limit all clients.
func fitsQuotaCommand(name string) bool {
	altered := func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }
	return name != "" && name != "*" && !strings.HasSuffix(name, "…") && !strings.ContainsFunc(name, altered)
}

func suggestedLimit(sort wire.Measure, peak TopRates) []string {
	half := func(rate float64) string {
		return strings.ReplaceAll(bytesize.Format(max(int64(rate/2), minSuggestedBytes)), " ", "")
	}
	switch {
	case sort == wire.MeasureRequests || sort == wire.MeasureErrors:
		return []string{"--cpu", suggestedCPU}
	case sort == wire.MeasureOut || sort != wire.MeasureIn && peak.BytesOut > peak.BytesIn:
		return []string{"--consume", half(peak.BytesOut)}
	}
	return []string{"--produce", half(peak.BytesIn)}
}
