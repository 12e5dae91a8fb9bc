package admin

import "github.com/gregorhq/gregor/internal/service/kit"

// The command line still uses these names of the kit.

type (
	Connect             = kit.Connect
	Connection          = kit.Connection
	Destinations        = kit.Destinations
	ExplicitPartitioner = kit.ExplicitPartitioner
	SASL                = kit.SASL
	TLS                 = kit.TLS
)

var (
	Clients               = kit.Clients
	InlineFiles           = kit.InlineFiles
	Mechanisms            = kit.Mechanisms
	NewClient             = kit.NewClient
	NewClientContext      = kit.NewClientContext
	NewCoordinator        = kit.NewCoordinator
	ParseClientProperties = kit.ParseClientProperties
	RemoveConditions      = kit.RemoveConditions
	SplitAddresses        = kit.SplitAddresses
	TLSProperties         = kit.TLSProperties
)
