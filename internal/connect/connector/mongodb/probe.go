package mongodb

import (
	"context"

	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/gregorhq/gregor/connect"
)

func probe(ctx context.Context, config connect.Config) (string, error) {
	client, err := open(config, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = disconnect(client) }() // the answer is known by then
	if err := client.Ping(ctx, nil); err != nil {
		return "", explain(err)
	}
	if options.Client().ApplyURI(config["connection.uri"]).Auth == nil { // a ping needs no login
		return "the server answers, but connection.uri has no login to check", nil
	}
	return "the server accepts the login", nil
}
