package iceberg

import (
	"errors"
	"net/url"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// The options that choose the catalog. Without a URI, the warehouse is a directory.
const (
	URIOption       = optionPrefix + "uri"
	WarehouseOption = optionPrefix + "warehouse"
)

// optionPrefix precedes the names of Iceberg's catalog properties.
const optionPrefix = "iceberg.catalog."

// Options describe the catalog and its storage. They have no defaults, because a REST catalog can supply some.
var Options = []connect.Option{
	{Name: WarehouseOption, Importance: "HIGH", Group: "Catalog",
		Doc: "The directory for the tables, inside connector.files.dir. With iceberg.catalog.uri, the catalog's name for the warehouse."},
	{Name: URIOption, Importance: "HIGH", Group: "Catalog", Check: checkURL, Doc: "The address of a REST catalog, without /v1."},
	{Name: optionPrefix + "type", Importance: "LOW", Group: "Catalog", Allowed: []string{"rest", "hadoop"}, AnyCase: true,
		Doc: "The kind of catalog; hadoop is a directory. By default, it is rest if iceberg.catalog.uri is set."},
	{Name: optionPrefix + "prefix", Importance: "LOW", Group: "Catalog", Doc: "What follows /v1 in requests. Most catalogs supply it."},
	{Name: optionPrefix + "token", Type: connect.PasswordOption, Group: "Catalog", Doc: "A bearer token for the catalog."},
	{Name: optionPrefix + "credential", Type: connect.PasswordOption, Group: "Catalog", Doc: "An OAuth client, as ID:SECRET."},
	{Name: optionPrefix + "oauth2-server-uri", Group: "Catalog", Check: checkURL,
		Doc: "Where the OAuth client gets its tokens. By default, it asks the catalog."},
	{Name: optionPrefix + "scope", Group: "Catalog", Doc: "The scope of the OAuth tokens. The default is catalog."},
	{Name: optionPrefix + "rest.auth.type", Importance: "LOW", Group: "Catalog",
		Allowed: []string{"none", "oauth2", "sigv4"}, AnyCase: true,
		Doc: "How to log in to the catalog. Use sigv4 for Amazon's. By default, it is oauth2 if there is a token or a credential."},
	{Name: optionPrefix + "rest.sigv4-enabled", Type: connect.BoolOption, Importance: "LOW", Group: "Catalog",
		Doc: "The same as iceberg.catalog.rest.auth.type=sigv4."},
	{Name: optionPrefix + "rest.signing-name", Importance: "LOW", Group: "Catalog",
		Doc: "The service for sigv4, such as glue or s3tables. The default is execute-api."},
	{Name: optionPrefix + "rest.signing-region", Importance: "LOW", Group: "Catalog",
		Doc: "The region for sigv4. The default is iceberg.catalog.client.region."},
	{Name: optionPrefix + "rest.access-key-id", Importance: "LOW", Group: "Catalog",
		Doc: "The access key for sigv4. If unset, the connector looks in the environment, ~/.aws/credentials and the machine's role."},
	{Name: optionPrefix + "rest.secret-access-key", Type: connect.PasswordOption, Importance: "LOW", Group: "Catalog",
		Doc: "The secret access key for sigv4."},
	{Name: optionPrefix + "rest.session-token", Type: connect.PasswordOption, Importance: "LOW", Group: "Catalog",
		Doc: "The session token for sigv4."},

	{Name: optionPrefix + "s3.endpoint", Group: "S3", Check: checkURL, Doc: "The address of a store other than Amazon S3."},
	{Name: optionPrefix + "client.region", Group: "S3", Doc: "The region of the bucket. The default is AWS_REGION."},
	{Name: optionPrefix + "s3.access-key-id", Group: "S3",
		Doc: "The access key, unless the catalog supplies one. If unset, the connector looks in the environment, in ~/.aws/credentials, " +
			"and, for Amazon's own S3, in the machine's role."},
	{Name: optionPrefix + "s3.secret-access-key", Type: connect.PasswordOption, Group: "S3", Doc: "The secret access key."},
	{Name: optionPrefix + "s3.session-token", Type: connect.PasswordOption, Importance: "LOW", Group: "S3", Doc: "The session token."},
	{Name: optionPrefix + "s3.path-style-access", Type: connect.BoolOption, Importance: "LOW", Group: "S3",
		Doc: "Whether the bucket's name goes in the URL's path. By default, it does unless the store is Amazon S3."},
	{Name: optionPrefix + "s3.sse.type", Importance: "LOW", Group: "S3", Allowed: []string{"none", "s3", "kms"}, AnyCase: true,
		Doc: "Asks the store to encrypt the files."},
	{Name: optionPrefix + "s3.sse.key", Importance: "LOW", Group: "S3", Doc: "The key for kms. If unset, the store uses its default key."},
	{Name: optionPrefix + "s3.acl", Importance: "LOW", Group: "S3",
		Doc: "The canned ACL for the files, such as bucket-owner-full-control."},
}

// Others are the remaining options of Apache's sink that concern the catalog and its storage.
var Others = []connect.OtherOptions{
	{Treatment: connect.Implemented, Names: []string{optionPrefix + "header.*"}},
	{Treatment: connect.Harmless, Reason: "a connector has one catalog, which needs no name", Names: []string{"iceberg.catalog"}},
	{Treatment: connect.Refused, Reason: "Gregor writes to a directory, or through a REST catalog to S3", Names: []string{
		optionPrefix + "catalog-impl=org.apache.iceberg.rest.RESTCatalog|org.apache.iceberg.hadoop.HadoopCatalog",
		optionPrefix + "io-impl=org.apache.iceberg.aws.s3.S3FileIO|org.apache.iceberg.io.ResolvingFileIO|" +
			"org.apache.iceberg.hadoop.HadoopFileIO",
	}},
	{Treatment: connect.Refused, Reason: "Gregor signs its own requests, with the catalog's keys or yours", Names: []string{
		optionPrefix + "s3.remote-signing-enabled=false",
	}},
	{Treatment: connect.Refused, Reason: "Gregor does not use Hadoop; use iceberg.catalog.s3.endpoint and its neighbors", Names: []string{
		"iceberg.hadoop-conf-dir", "iceberg.hadoop.*",
	}},
	{Treatment: connect.Refused, Reason: "Gregor's catalog client has no such property", Names: []string{optionPrefix + "*"}},
}

func checkURL(text string) error {
	if text == "" {
		return nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("use an address that starts with https:// or http://")
	}
	if u.User != nil {
		return errors.New("the address must not contain a user or a password")
	}
	return nil
}

// Check returns the mistakes in the combination of Options, by option.
func Check(config connect.Config) map[string]string {
	properties := withPrefix(config, optionPrefix)
	check := checkREST
	if properties["uri"] == "" {
		check = checkDirectory
	}
	problems := map[string]string{}
	check(properties, func(property, problem string) { problems[optionPrefix+property] = problem })
	return problems
}

func checkDirectory(p connect.Config, report func(property, problem string)) {
	if strings.EqualFold(p["type"], "rest") || strings.HasSuffix(p["catalog-impl"], "RESTCatalog") {
		report("uri", "a REST catalog needs its address")
		return
	}
	_, isLocal := localPath(p["warehouse"])
	switch {
	case p["warehouse"] == "":
		report("warehouse", "name a directory for the tables, or set "+URIOption+" to a REST catalog")
	case !isLocal && strings.Contains(p["warehouse"], "://"):
		report("warehouse", "tables in an object store need a REST catalog; set "+URIOption)
	case !isLocal:
		report("warehouse", "use the absolute path of a directory")
	default:
		for property := range p {
			if property != "warehouse" && property != "type" && !strings.HasSuffix(property, "-impl") {
				report(property, "it has no effect on a directory; remove it, or set "+URIOption)
			}
		}
	}
}

func checkREST(p connect.Config, report func(property, problem string)) {
	if strings.EqualFold(p["type"], "hadoop") || strings.HasSuffix(p["catalog-impl"], "HadoopCatalog") {
		report("uri", "a Hadoop catalog is a directory, and has no address")
	}
	needs := func(met bool, condition string, properties ...string) {
		for _, property := range properties {
			if p[property] != "" && !met {
				report(property, "it has an effect only "+condition)
			}
		}
	}
	const with = "with " + optionPrefix
	for _, system := range []string{"s3.", "rest."} {
		id, secret := system+"access-key-id", system+"secret-access-key"
		needs(p[id] != "", with+id, secret, system+"session-token")
		needs(p[secret] != "", with+secret, id)
	}
	needs(p["credential"] != "", with+"credential", "scope", "oauth2-server-uri")
	needs(p["credential"] == "", "without "+optionPrefix+"credential", "token")
	needs(!usesSigV4(p) && !strings.EqualFold(p["rest.auth.type"], "none"), with+"rest.auth.type=oauth2", "token", "credential")
	needs(usesSigV4(p), with+"rest.auth.type=sigv4", "rest.signing-name", "rest.signing-region", "rest.access-key-id")
	needs(strings.EqualFold(p["s3.sse.type"], "kms"), with+"s3.sse.type=kms", "s3.sse.key")
}

// withPrefix returns the entries that have a value and whose keys have the prefix, without it.
func withPrefix(config connect.Config, prefix string) connect.Config {
	found := connect.Config{}
	for key, value := range config {
		if rest, ok := strings.CutPrefix(key, prefix); ok && value != "" {
			found[rest] = value
		}
	}
	return found
}
