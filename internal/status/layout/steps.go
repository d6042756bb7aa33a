// Package layout sets advice out for a terminal. It breaks lines at punctuation and around commands, and never decides
// what is a command.
package layout

import (
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
)

// Step is one thing to do: a sentence, and the command that it leads up to, if any.
type Step struct{ Sentence, Command string }

// ListSteps lays advice out so that each command can stand alone on a line. A semicolon or a period ends a step.
func ListSteps(texts ...advice.Text) (steps []Step) {
	var s clauseScanner
	for _, text := range texts {
		for _, p := range text {
			if p.CommandLine() == "" {
				s.scanWords(p.String())
			} else {
				s.addCommand(p)
			}
		}
		s.endClause()
	}
	for _, clause := range s.clauses {
		steps = append(steps, clause.listSteps()...)
	}
	return steps
}

// clause has one more string of words than commands: before, between and after them.
type clause struct {
	words    []string
	commands []advice.Part
}

// clauseScanner is the state of ListSteps.
type clauseScanner struct {
	clauses []clause
	open    clause
	words   strings.Builder
	depth   int // of parentheses
}

// token matches a quotation, which is never split, a separator, or else one character.
var token = regexp.MustCompile("(?s)`[^`]+`|\"[^\"]*\"|; |\\.{2,}|e\\.g\\.|\\. |.")

// verbatim matches the start of SQL or of lines to copy, in which a semicolon separates nothing.
var verbatim = regexp.MustCompile(`\n|: [A-Z]{3,} `)

func (s *clauseScanner) scanWords(text string) {
	for _, t := range token.FindAllString(text, -1) {
		switch {
		case (t == "; " || t == ". ") && s.depth == 0 && !verbatim.MatchString(s.words.String()):
			s.endClause()
			continue
		case t == "(":
			s.depth++
		case t == ")":
			s.depth = max(0, s.depth-1)
		}
		s.words.WriteString(t)
	}
}

// addCommand leaves a command in its sentence if it is only an aside, in parentheses.
func (s *clauseScanner) addCommand(p advice.Part) {
	if s.depth > 0 {
		s.words.WriteString(p.String())
		return
	}
	s.open.words, s.open.commands = append(s.open.words, s.words.String()), append(s.open.commands, p)
	s.words.Reset()
}

func (s *clauseScanner) endClause() {
	s.open.words = append(s.open.words, s.words.String())
	s.clauses, s.open, s.depth = append(s.clauses, s.open), clause{}, 0
	s.words.Reset()
}

func (c clause) listSteps() (steps []Step) {
	before := c.words[0]
	for i, command := range c.commands {
		remark, rest := cutRemark(c.words[i+1], i+1 < len(c.commands))
		steps = append(steps, Step{introduce(before, command.Host, remark), command.CommandLine()})
		before = strings.TrimLeft(rest, ",.: ")
		if next, isJoined := strings.CutPrefix(before, "and "); isJoined && !continuedObject.MatchString(next) {
			before = "then " + strings.TrimPrefix(next, "then ")
		}
	}
	switch before = strings.TrimSpace(before); {
	case strings.Contains(before, ": "), strings.Contains(before, "\n"): // a period would be copied with the value
		steps = append(steps, Step{Sentence: capitalize(before)})
	case before != "":
		steps = append(steps, Step{Sentence: FormatSentence(before)})
	}
	return steps
}

var (
	nextStep        = regexp.MustCompile(`^,? (and|or) |^: |(,|,? and) then |\.( |$)`)
	continuedObject = regexp.MustCompile(`^(whether|that|the) `)
	conjunction     = regexp.MustCompile(`,? (and|or) |, `)
)

// cutRemark splits the words after a command into those about that command, and those of the next thing to do.
func cutRemark(words string, hasNextCommand bool) (remark, rest string) {
	end := len(words)
	if found := nextStep.FindStringIndex(words); found != nil {
		end = found[0]
	} else if hasNextCommand {
		end = 0
		for _, found := range conjunction.FindAllStringIndex(words, -1) {
			end = found[0]
		}
	}
	return words[:end], words[end:]
}

// introduce returns the sentence above a command. A remark moves there too: it may be a warning.
func introduce(before, host, remark string) string {
	lead, hasColon := strings.CutSuffix(strings.TrimSpace(before), ":")
	isAside := remark == "" || remark[0] == ','
	if isAside && slices.Contains([]string{"", "or", "then"}, lead) {
		lead += " run"
	}
	needsObject := lacksObject(lead, host, remark)
	switch {
	case needsObject && hasColon && isAside:
		lead += " with this command"
	case needsObject && hasColon:
		lead += ". This command"
	case needsObject && strings.HasSuffix(lead, "see"):
		lead += " the output of this command"
	case needsObject, lead == "":
		lead += " this command"
	}
	if host != "" {
		lead += " on " + host
	}
	return capitalize(strings.TrimSpace(lead+remark)) + ":"
}

// transitiveEnd matches a last word that "on HOST" cannot follow.
var transitiveEnd = regexp.MustCompile(`\b(with|use|see)$`)

// lacksObject reports whether the sentence is incomplete once its command has moved to the next line.
func lacksObject(lead, host, remark string) bool {
	return !place.MatchString(remark) || host+remark != "" && transitiveEnd.MatchString(lead)
}

// place matches the words after a command if they say only where to run it.
var place = regexp.MustCompile(`^( on( [^ ,]+){1,3}| t?here)?( \(.*\))?$|^ on (each|every|all|the|that) `)

var (
	// firstWord does not match a name such as db1 or work_mem, nor a program before its flag.
	firstWord = regexp.MustCompile(`^[a-z]+([,:]?\s[^-]|$)|^(add|omit|pass|raise|use|with|without) -`)
	// bareSubject matches a subject without an article. Unless it is a commonWord, it may name a host or a cluster.
	bareSubject = regexp.MustCompile(`^[a-z]+ (is|was|has|may|could|would|runs|lacks|sees|archives|logged|crashed) `)
	commonWord  = regexp.MustCompile(`^(it|this|that|there|they|these|those|you|what|each|both|neither|one|none|` +
		`(no|some)(thing|body)|clients|connections|members|queries) `)
	lowerName = regexp.MustCompile(`^(pg[a-z]*|[a-z]*ctl|etcd|systemd|journald|keepalived|postgres|psql|sudo|sshd?|apt)\b`)
	// openEnd matches an end that needs no period, or that would be copied with it: a flag, a variable or a path.
	openEnd = regexp.MustCompile(`([.?!:]|[=/]\S*[^\s)"]| --?\w[\w-]*| -\w \S+)$`)
)

func capitalize(text string) string {
	isName := lowerName.MatchString(text) || bareSubject.MatchString(text) && !commonWord.MatchString(text)
	if isName || !firstWord.MatchString(text) {
		return text
	}
	return strings.ToUpper(text[:1]) + text[1:]
}

// FormatSentence gives a clause a capital and a period, except where that would change a name.
func FormatSentence(text string) string {
	if text = capitalize(text); text == "" || openEnd.MatchString(text) {
		return text
	}
	return text + "."
}
