package hostlog

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Message is a message of PostgreSQL. lc_messages translates only its Text.
type Message struct {
	Severity string // in English
	// State is the SQLSTATE, or "" for 00000. The format stderr has it only if it is verbose, or by %e.
	State string
	// Process is the backend_type, and Activity is what ps shows for a session. The format stderr has neither.
	Process, Activity string
	PID               int
	// Prefix is log_line_prefix without the time. Only the format stderr has it.
	Prefix string
	Text   string

	// In the format stderr these depend on the prefix, and on English names of the parts.
	User, Database, Client           string
	Detail, Hint, Context, Statement string
}

// ParseMessage parses the first line of a message in any format. It reports false for any other line.
func ParseMessage(line string) (Message, bool) {
	var m postgresMessage
	switch {
	case strings.HasPrefix(line, `{"`):
		if err := json.Unmarshal(closeJSON([]byte(line)), &m); err != nil {
			return Message{}, false
		}
	case csvStart.MatchString(line):
		m, _ = parseCSV([]byte(line))
	default:
		text, isPostgres := parsePostgresLine(line)
		return text.toMessage(), isPostgres && !isPart(text.severity)
	}
	return m.toMessage(), m.Severity != ""
}

// IsFatal reports whether the message has ended its process.
func (m Message) IsFatal() bool { return m.Severity == "FATAL" || m.Severity == "PANIC" }

// stateOf omits the SQLSTATE of success, as jsonlog does.
func stateOf(code string) string {
	if code == "00000" {
		return ""
	}
	return code
}

// verboseState matches the SQLSTATE before a verbose message. Each has a digit, which pgaudit's "AUDIT: " has not.
var verboseState = regexp.MustCompile(`^(?:\d[0-9A-Z]{4}|[A-Z][0-9A-Z]\d[0-9A-Z]{2}): `)

// UntranslateSeverity returns the English word for a severity in any language of PostgreSQL's packages. It returns
// any other word as it is.
func UntranslateSeverity(word string) string {
	switch word {
	case "ОТЛАДКА", "НАЛАГОДЖЕННЯ", "გამართვა", "디버그", "调试":
		return "DEBUG"
	case "LOGG", "СООБЩЕНИЕ", "ЗАПИСУВАННЯ", "ჟურნალი", "로그", "日志":
		return "LOG"
	case "ИНФОРМАЦИЯ", "ІНФОРМАЦІЯ", "ინფორმაცია", "정보", "信息":
		return "INFO"
	case "HINWEIS", "NOTIFICA", "NOTIS", "ЗАМЕЧАНИЕ", "ПОВІДОМЛЕННЯ", "알림", "注意":
		return "NOTICE"
	case "WARNUNG", "ATTENTION", "ATTENZIONE", "VARNING", "ПРЕДУПРЕЖДЕНИЕ", "ПОПЕРЕДЖЕННЯ", "გაფრთხილება", "경고", "警告":
		return "WARNING"
	case "FEHLER", "ERREUR", "ERRORE", "FEL", "ОШИБКА", "ПОМИЛКА", "შეცდომა", "오류", "错误":
		return "ERROR"
	case "FATALE", "FATALT", "ВАЖНО", "ФАТАЛЬНО", "ფატალური", "치명적오류", "致命错误":
		return "FATAL"
	case "PANIK", "PANICO", "ПАНИКА", "ПАНІКА", "პანიკა", "손상", "比致命错误还过分的错误":
		return "PANIC"
	}
	return word
}

// isPart reports whether a word stands in the place of the severity on a further line of a message.
func isPart(word string) bool {
	switch word {
	case "DETAIL", "HINT", "QUERY", "CONTEXT", "LOCATION", "STATEMENT", "BACKTRACE",
		"TIPP", "ANFRAGE", "ZUSAMMENHANG", "ORT", "ANWEISUNG",
		"DETALLE", "CONSULTA", "CONTEXTO", "UBICACIÓN", "SENTENCIA",
		"DÉTAIL", "ASTUCE", "REQUÊTE", "CONTEXTE", "EMPLACEMENT", "INSTRUCTION",
		"DETTAGLI", "SUGGERIMENTO", "CONTESTO", "POSIZIONE", "ISTRUZIONE",
		"DETALJ", "TIPS", "FRÅGA", "KONTEXT", "PLATS", "SATS",
		"ПОДРОБНОСТИ", "ПОДСКАЗКА", "ЗАПРОС", "КОНТЕКСТ", "ОПЕРАТОР", "СТЕК",
		"ВІДОМОСТІ", "УКАЗІВКА", "ЗАПИТ", "РОЗТАШУВАННЯ", "ІНСТРУКЦІЯ":
		return true
	}
	return false
}

// The quotes of all translations, and what becomes of them in ASCII or in another encoding. French puts spaces inside.
const (
	quoteMark  = `(?:["«»\x{FFFD}]|<<|>>)`
	openQuote  = quoteMark + `[ \x{A0}]*`
	closeQuote = `[ \x{A0}]*` + quoteMark
)

var (
	quoted          = regexp.MustCompile(openQuote + `(.*?)` + closeQuote)
	endsWithQuote   = regexp.MustCompile(openQuote + `$`)
	beginsWithQuote = regexp.MustCompile(`^` + closeQuote)
)

// HasQuoted reports whether a text has a name in the quotes of any language. Other quotes in it may be unpaired.
func HasQuoted(text, name string) bool {
	if name == "" {
		return false
	}
	parts := strings.Split(strings.ToValidUTF8(text, "\uFFFD"), strings.ToValidUTF8(name, "\uFFFD"))
	for i := 1; i < len(parts); i++ {
		if endsWithQuote.MatchString(parts[i-1]) && beginsWithQuote.MatchString(parts[i]) {
			return true
		}
	}
	return false
}

// ListQuoted returns the names that a message of PostgreSQL or libpq has in quotes, in any language.
func ListQuoted(text string) []string {
	return lists.Map(quoted.FindAllStringSubmatch(text, -1), func(found []string) string { return found[1] })
}

// IsLoginRejected reports whether an error of libpq has the server's refusal of a role. libpq does not pass on the
// SQLSTATE, but in every language such a refusal is fatal and quotes the role.
func IsLoginRejected(text, role string) bool {
	return slices.ContainsFunc(relayedSeverity.FindAllStringSubmatchIndex(text, -1), func(at []int) bool {
		return UntranslateSeverity(text[at[2]:at[3]]) == "FATAL" && HasQuoted(text[at[1]:], role)
	})
}

var relayedSeverity = regexp.MustCompile(`(\pL+):  `)
