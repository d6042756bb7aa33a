package pgbackrest

import _ "embed"

// vacantPath is the program that tells a new cluster whether the repositories are another one's.
const vacantPath = configDir + "/vacant"

//go:embed vacant.pl
var vacantText string
