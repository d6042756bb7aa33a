// Package archive holds the verbs that archive and fetch WAL.
package archive

import "github.com/pgrun/pgrun/internal/verbs/verb"

// Verbs lists the verbs of this package.
func Verbs() []verb.Verb { return nil }
