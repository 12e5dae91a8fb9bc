// Package mongodb implements connectors that copy changes from a MongoDB database to topics, and records from topics to
// MongoDB.
//
// The connectors accept the configuration of MongoDB's own connectors, and write the same records.
package mongodb

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Plugins returns the source and the sink.
func Plugins(version string) []*connect.Plugin {
	const javaPackage = "com.mongodb.kafka.connect."
	return []*connect.Plugin{
		{Class: javaPackage + "MongoSourceConnector", Version: version, Source: newSource, Check: checkSource, Probe: probe,
			Options: slices.Concat(commonOptions, sourceOptions), Others: sourceOthers},
		{Class: javaPackage + "MongoSinkConnector", Version: version, Sink: newSink, Check: checkSink, Probe: probe,
			Options: slices.Concat(commonOptions, sinkOptions), Others: sinkOthers()},
	}
}

const serverGroup = "Server"

// commonOptions are the options that both connectors share. By default, documents are JSON strings, which the
// connectors encode and decode themselves.
var commonOptions = []connect.Option{
	{Name: "key.converter", Type: connect.ClassOption, Default: "org.apache.kafka.connect.storage.StringConverter", Importance: "LOW", Doc: "Converts record keys."},
	{Name: "value.converter", Type: connect.ClassOption, Default: "org.apache.kafka.connect.storage.StringConverter", Importance: "LOW", Doc: "Converts record values."},
	{Name: "connection.uri", Type: connect.PasswordOption, Default: "mongodb://localhost:27017", Importance: "HIGH", Group: serverGroup, Doc: "The cluster's connection string, such as mongodb://user:password@a:27017,b:27017/?tls=true.", Check: checkURI},
	{Name: "connection.ssl.truststore", Group: serverGroup, Doc: "A PEM, PKCS#12 or JKS file with the CA certificates that the connector trusts.", File: connect.FileName},
	{Name: "connection.ssl.truststorePassword", Type: connect.PasswordOption, Group: serverGroup, Doc: "The trust store password."},
	{Name: "connection.ssl.keystore", Group: serverGroup, Doc: "A file with the connector's key and certificate, if the server requires one.", File: connect.FileName},
	{Name: "connection.ssl.keystorePassword", Type: connect.PasswordOption, Group: serverGroup, Doc: "The key store password."},
}

// uri matches a connection string. The submatches are the scheme and the hosts.
var uri = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(mongodb(?:\+srv)?://)(?:[^/@]*@)?([^/?@]+)`)
})

func checkURI(text string) error {
	if !uri().MatchString(text) {
		return errors.New("use an address such as mongodb://localhost:27017")
	}
	_, query, _ := strings.Cut(text, "?")
	parameters, err := url.ParseQuery(query)
	for name := range parameters {
		if strings.HasSuffix(strings.ToLower(name), "file") { // the worker cannot check whether connectors may use this file
			return fmt.Errorf("use connection.ssl.truststore and connection.ssl.keystore instead of %s", name)
		}
	}
	return err
}

// timeout limits how long the connector waits for the server, unless the connection string sets timeoutMS.
const timeout = time.Minute

// open returns a client for the cluster. The client connects on first use. If DNS is unavailable, open returns a
// *connect.RetryError. The monitor may be nil.
func open(config connect.Config, monitor *event.CommandMonitor) (*mongo.Client, error) {
	if parts := uri().FindStringSubmatch(config["connection.uri"]); parts != nil && parts[1] == "mongodb+srv://" {
		// If DNS is unavailable, the driver reports only that the address is invalid.
		var failed *net.DNSError
		if _, _, err := net.LookupSRV("mongodb", "tcp", parts[2]); errors.As(err, &failed) && !failed.IsNotFound {
			return nil, &connect.RetryError{Err: fmt.Errorf("look up the cluster's servers: %w", err)}
		}
	}
	o := options.Client().SetAppName("gregor").SetTimeout(timeout).SetMonitor(monitor).ApplyURI(config["connection.uri"])
	if !o.WriteConcern.Acknowledged() { // with w=0, the sink would not learn of errors
		o.SetWriteConcern(writeconcern.W1())
	}
	stores := kit.TLS{CA: config["connection.ssl.truststore"], CAPassword: config["connection.ssl.truststorePassword"],
		Cert: config["connection.ssl.keystore"], StorePassword: config["connection.ssl.keystorePassword"]}
	if stores.CA+stores.Cert != "" {
		secure, err := stores.Config()
		if err != nil {
			return nil, err
		}
		o.SetTLSConfig(secure)
	}
	return mongo.Connect(o)
}

// disconnect closes a client's connections.
func disconnect(client *mongo.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return client.Disconnect(ctx)
}

// Error codes that the server returns.
const (
	codeUnauthorized         = 13
	codeAuthenticationFailed = 18
	codeInvalidResumeToken   = 260
	codeChangeStreamFatal    = 280
	codeHistoryLost          = 286
	codeTooLarge             = 10334
	codeNoReplicaSet         = 40573
)

var (
	// temporaryLabels are the labels of transient errors.
	temporaryLabels = []string{"RetryableWriteError", "ResumableChangeStreamError", "TransientTransactionError", "NetworkError", "SystemOverloadedError"}
	// temporaryCodes are the codes of transient errors. Some server versions return them without a label.
	temporaryCodes = []int{
		6, 7, 89, 202, 384, 9001, // the network between the servers
		91, 133, 134, 189, 10107, 11600, 11602, 13435, 13436, // shutdowns and elections
		63, 150, 234, 249, 13388, // a shard's data has moved
		43, 175, 237, 11601, // the cursor or the operation was ended
		24, 46, 50, 64, 112, 262, // timeouts, locks and conflicts
		365, 371, 402, 462, 14031, // overload, blocked writes and a full disk
	}
	// collectionCodes are the codes of permanent errors that would recur for each document: a missing permission, an
	// invalid name, a view, a time series collection or an exhausted quota.
	collectionCodes = []int{codeUnauthorized, 20, 26, 72, 73, 166, 8000, 12501}
)

// mistake is an error that the user has to correct, and that does not come from the server.
type mistake struct{ error }

func (m mistake) Unwrap() error { return m.error }

// explain adds advice for the user to an error. It returns a *connect.RetryError for transient errors.
func explain(err error) error {
	if err == nil {
		return nil
	}
	var refused mongo.ServerError // network errors implement this interface too
	known := errors.As(err, &refused)
	wrongLogin := known && refused.HasErrorCode(codeAuthenticationFailed)
	temporary := mongo.IsTimeout(err) || known && (slices.ContainsFunc(temporaryLabels, refused.HasErrorLabel) || slices.ContainsFunc(temporaryCodes, refused.HasErrorCode))
	switch {
	case errors.As(err, &mistake{}) || strings.Contains(err.Error(), "tls: failed to verify certificate"): // the driver keeps only the text
		return err
	case errors.Is(err, mongo.ErrMissingResumeToken) || strings.Contains(err.Error(), "modified by the pipeline"):
		return fmt.Errorf("the pipeline must keep the _id field of each event: %w", err)
	case wrongLogin || !temporary && strings.Contains(err.Error(), "auth error"):
		// Transient errors do not count as a rejected login, because an "auth error" also occurs if the server stops
		// during the login.
		return fmt.Errorf("the server rejected the credentials; check the user name and password in connection.uri: %w", err)
	case temporary || !known:
		return &connect.RetryError{Err: err}
	case refused.HasErrorCode(codeTooLarge):
		return fmt.Errorf("a change event or a request has more than 16 MB; in a source, end the pipeline option with "+
			`{"%s": {}}, or remove large fields with it: %w`, splitStage, err)
	case refused.HasErrorCode(codeNoReplicaSet):
		return fmt.Errorf("the server is not part of a replica set, and only replica sets have change streams; start it with --replSet: %w", err)
	case slices.ContainsFunc([]int{codeHistoryLost, codeChangeStreamFatal, codeInvalidResumeToken}, refused.HasErrorCode):
		return fmt.Errorf("the server has discarded changes that the connector has not read yet; to copy all documents again, "+
			"stop the connector, delete its offsets, and start it with startup.mode=copy_existing: %w", err)
	}
	return err
}

// parsePipeline returns the stages of an aggregation pipeline, which is a JSON array.
func parsePipeline(text string) ([]bson.D, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	var wrapped struct{ Stages []bson.D }
	if err := bson.UnmarshalExtJSON([]byte(`{"stages": `+text+`}`), false, &wrapped); err != nil {
		return nil, fmt.Errorf(`use an array of stages, such as [{"$match": {"operationType": "insert"}}]: %w`, err)
	}
	return wrapped.Stages, nil
}

func checkPipeline(text string) error {
	_, err := parsePipeline(text)
	return err
}
