package volume

import "strconv"

// Variable returns the name of the environment variable in which test/harness/volume/mount passes a volume's directory to its
// command. Volumes are numbered from 0.
func Variable(number int) string { return "VOLUME_" + strconv.Itoa(number) }
