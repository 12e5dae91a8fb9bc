package registry

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// reportChange reports a request that has written to the schemas topic, here or on the leader. Serializers register
// their schema each time they start, which changes nothing and is not reported.
func (c *call) reportChange(r *route, response Response) {
	if !c.wrote || response.Status != http.StatusOK {
		return
	}
	var result struct {
		ID, Version         json.Number
		Compatibility, Mode string
	}
	_ = json.Unmarshal(response.Body, &result) // the response to a deletion has none of these fields
	if result.Version == "" {
		result.Version = json.Number(c.rest)
	}
	httpapi.ReportChange(c.ctx, httpapi.Change{
		Route: r.method + " /" + strings.ReplaceAll(r.path, "{}", "{version}"), Kind: "Subject", Name: c.subject,
		Details: map[string]string{"ID": string(result.ID), "Version": string(result.Version), "Compatibility": result.Compatibility,
			"Mode": result.Mode, "Permanent": c.query.Get("permanent")},
	})
}
