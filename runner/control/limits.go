package control

import "github.com/pgrun/pgrun/config"

// maxProblems is where the search for problems ends. Only the first ones are printed anyway.
const maxProblems = 2000

// givesUp reports whether there are so many problems that no more are looked for, and says so.
func (f *fleet) givesUp() bool {
	if f.problems.Count() < maxProblems {
		return false
	}
	f.giveUp()
	return true
}

func (f *fleet) giveUp() {
	f.problems.Add(config.Pos{}, "", "the inventory has %d problems or more, so not all of it was checked", maxProblems)
}
