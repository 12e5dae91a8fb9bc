package jdbc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const wantURL = "use a URL such as jdbc:postgresql://host:5432/database, jdbc:mariadb://host:3306/database or jdbc:sqlite:/path/to/file"

// parseURL returns the dialect and the address for a JDBC URL.
func parseURL(text string) (dialect, *address, error) {
	rest, ok := strings.CutPrefix(text, "jdbc:")
	kind, place, found := strings.Cut(rest, ":")
	if !ok || !found {
		return nil, nil, errors.New(wantURL)
	}
	if databases[kind] == nil {
		return nil, nil, fmt.Errorf("unsupported database type %q; %s", kind, wantURL)
	}
	a := &address{zone: time.UTC, trust: new(tls.Config)}
	if kind == "sqlite" {
		a.database = place
		return databases[kind](), a, nil
	}
	hosts, u, err := parseHosts(place)
	if namesMode := !strings.HasPrefix(place, "//") && strings.Contains(place, "://"); kind != postgresName && (len(hosts) > 1 || namesMode) {
		return nil, nil, errors.New("for MySQL and MariaDB, name one host and no failover mode, because nothing tells the connector " +
			"which server is the primary; use an address that follows it")
	}
	if err != nil {
		return nil, nil, err
	}
	a.host, a.database, a.options = strings.Join(hosts, ","), strings.TrimPrefix(u.Path, "/"), u.Query()
	a.user, a.password = a.options.Get("user"), a.options.Get("password")
	return databases[kind](), a, nil
}

// fileOf returns the file on this machine that a JDBC URL refers to, or "".
func fileOf(text string) string {
	d, a, err := parseURL(text)
	if err != nil {
		return ""
	}
	if _, ok := d.(sqlite); ok {
		return a.database
	}
	return a.options.Get("sslrootcert")
}

// parseHosts parses what follows the database's type. The URL has the last host.
func parseHosts(place string) (hosts []string, u *url.URL, err error) {
	rest, hasHost := strings.CutPrefix(place, "//")
	end := strings.IndexAny(rest+"/", "/?#")
	for one := range strings.SplitSeq(rest[strings.LastIndexByte(rest[:end], '@')+1:end], ",") {
		if u, err = url.Parse("//" + one + rest[end:]); err != nil || u.Host == "" || !hasHost {
			return nil, nil, errors.New(wantURL)
		}
		hosts = append(hosts, u.Host)
	}
	return hosts, u, nil
}

// applyParameters reads the parameters that version 0.6 ignored. It leaves out those that it cannot use, so that a stored
// connector goes on, and returns why.
func (a *address) applyParameters(h host.Host, d dialect, config connect.Config) []error {
	unusable := a.loadTrust(h, d)
	text := cmp.Or(a.options.Get("socketTimeout"), strings.TrimSpace(config["connection.socketTimeout"]), "0")
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return append(unusable, errors.New("socketTimeout: use seconds for PostgreSQL, and milliseconds for MySQL and MariaDB"))
	}
	a.socketTimeout = time.Duration(n) * time.Millisecond
	if d.name() == postgresName {
		a.socketTimeout = time.Duration(n) * time.Second
	}
	return unusable
}

// withURLCheck makes a plugin refuse a new configuration with a parameter that it cannot use.
func withURLCheck(p *connect.Plugin) *connect.Plugin {
	checkRest := p.Check
	p.Check = func(ctx context.Context, config connect.Config) (map[string]string, error) {
		d, a, err := parseURL(config["connection.url"])
		if err == nil {
			err = errors.Join(a.applyParameters(host.Of(ctx), d, config)...)
		}
		if err != nil {
			return map[string]string{"connection.url": err.Error()}, nil
		}
		if checkRest == nil {
			return nil, nil
		}
		return checkRest(ctx, config)
	}
	return p
}

// serverTypes maps the values of targetServerType to those of target_session_attrs.
var serverTypes = map[string]string{"primary": "primary", "master": "primary", "secondary": "standby", "slave": "standby",
	"prefersecondary": "prefer-standby", "preferslave": "prefer-standby"}

// postgresConfig says where and how to connect.
func (a *address) postgresConfig() (*pgx.ConnConfig, error) {
	var hosts, ports []string
	for one := range strings.SplitSeq(a.host, ",") {
		server, err := pgx.ParseConfig("postgres://" + one)
		if err != nil {
			return nil, err
		}
		hosts, ports = append(hosts, server.Host), append(ports, strconv.Itoa(int(server.Port)))
	}
	settings := []string{"host=" + keyword(strings.Join(hosts, ",")), "port=" + strings.Join(ports, ","),
		"dbname=" + keyword(a.database), "connect_timeout=10"}
	if a.user != "" {
		settings = append(settings, "user="+keyword(a.user), "password="+keyword(a.password))
	}
	if a.options.Get("ssl") == "true" && !a.options.Has("sslmode") {
		settings = append(settings, "sslmode=verify-full")
	}
	for _, name := range []string{"sslmode", "sslrootcert"} {
		if a.options.Has(name) {
			settings = append(settings, name+"="+keyword(a.options.Get(name)))
		}
	}
	if wanted := serverTypes[strings.ToLower(a.options.Get("targetServerType"))]; wanted != "" {
		settings = append(settings, "target_session_attrs="+wanted)
	}
	if strings.EqualFold(a.options.Get("channelBinding"), "require") {
		settings = append(settings, "channel_binding=require")
	}
	config, err := pgx.ParseConfig(strings.Join(settings, " "))
	if err != nil {
		return nil, err
	}
	a.addClientCertificate(config.TLSConfig)
	for _, fallback := range config.Fallbacks {
		a.addClientCertificate(fallback.TLSConfig)
	}
	return config, nil
}
