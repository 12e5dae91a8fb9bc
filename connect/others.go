package connect

// OtherOptions describes options that are not in Plugin.Options, and that the worker treats alike.
type OtherOptions struct {
	Treatment Treatment
	// Reason says why the options have no effect or are refused, and what to use instead. It continues a sentence, as in
	// "Gregor reads no signal table".
	Reason string
	// Names are the options' names. A "*" matches any text. A name can end with the values that describe what the
	// connector does anyway, as in "mode=precise|exact". The worker accepts these values, in upper or lower case, and the
	// empty value.
	Names []string
}

// Treatment is what the worker does if a configuration has one of the OtherOptions.
type Treatment string

const (
	// Implemented options work. They are not in Plugin.Options because their names vary.
	Implemented Treatment = "implemented"
	// Harmless options have no effect, and the connector delivers the same data without them.
	Harmless Treatment = "harmless"
	// Refused options would change what the connector delivers. A new configuration must not have them. A connector that
	// is already stored keeps running, with a warning.
	Refused Treatment = "refused"
	// Protective options are refused, and ignoring them would expose data. Even a stored connector does not run.
	Protective Treatment = "protective"
)
