// Package monitoring holds the files that "gregor generate" prints.
package monitoring

import _ "embed"

// Alerts is the rule file for Prometheus.
//
//go:embed alerts.yml
var Alerts string

// Dashboard is the dashboard for Grafana.
//
//go:embed dashboard.json
var Dashboard string
