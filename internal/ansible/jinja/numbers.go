package jinja

import (
	"crypto/sha512"
	"math"
	"math/big"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/internal/ansible/value"
	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

const (
	maxBits = 14_000
	units   = "BKMGTPEZY"
)

var humanSize = regexp.MustCompile(`^\s*(\d*\.?\d+)\s*(?:([KMGTPEZYkmgtpezy])B?|B|(?i:bytes?))?\s*$`)

func (r *run) evalArithmetic(operator string, a, b *yaml.Node) *yaml.Node {
	if isTemporal(a) && isTemporal(b) {
		return timeArithmetic(operator, a, b)
	}
	if !isNumber(a) || !isNumber(b) {
		return r.sequenceArithmetic(operator, a, b)
	}
	failUnless(floatOf(b) != 0 || !strings.ContainsAny(operator, "/%"), "cannot divide by zero")
	if isInteger(a) && isInteger(b) && operator != "/" && (operator != "**" || floatOf(b) >= 0) {
		return bigIntNode(intArithmetic(operator, bigOf(a), bigOf(b)))
	}
	x, y := floatOf(a), floatOf(b)
	rest := math.Mod(x, y)
	return floatNode(map[string]float64{
		"+": x + y, "-": x - y, "*": x * y, "/": x / y, "**": math.Pow(x, y),
		"//": math.Round((x-rest)/y) - ifElse(rest*y < 0, 1.0, 0),
		"%":  rest + ifElse(rest*y < 0, y, 0),
	}[operator])
}

func intArithmetic(operator string, a, b *big.Int) *big.Int {
	switch operator {
	case "+":
		return a.Add(a, b)
	case "-":
		return a.Sub(a, b)
	case "*":
		return a.Mul(a, b)
	case "**":
		failUnless(b.BitLen() < 32 && int64(a.BitLen()-1)*b.Int64() <= maxBits, "a number is too large")
		return a.Exp(a, b, nil)
	}
	quotient, rest := a.QuoRem(a, b, new(big.Int))
	if rest.Sign()*b.Sign() < 0 {
		quotient.Sub(quotient, big.NewInt(1))
		rest.Add(rest, b)
	}
	return ifElse(operator == "%", rest, quotient)
}

func (r *run) sequenceArithmetic(operator string, a, b *yaml.Node) *yaml.Node {
	if operator == "*" && isInteger(a) {
		a, b = b, a
	}
	size := len(a.Value) + len(a.Content)*itemBytes
	switch operation := typeName(a) + operator + typeName(b); {
	case operation == "str+str", operation == "list+list":
		r.chargeBytes(size + len(b.Value) + len(b.Content)*itemBytes)
		return ifElse(isList(a), value.List(slices.Concat(a.Content, b.Content)...), stringNode(a.Value+b.Value))
	case operation == "str*int", operation == "list*int":
		times := min(max(0, intOf(b)), maxBytes+1)
		r.chargeBytes(size * times)
		return ifElse(isList(a), value.List(slices.Repeat(a.Content, times)...), stringNode(strings.Repeat(a.Value, times)))
	case operator == "%" && value.IsText(a):
		return stringNode(r.percentFormat(a.Value, b))
	}
	failWith("%s %s %s cannot be computed: convert one operand, for example with | int or | string", typeName(a), operator,
		typeName(b))
	return nil
}

func valueFilters() table {
	fallback := builtin{"default_value boolean!", func(c *call) *yaml.Node {
		missing := !isDefined(c.in) || c.boolArg(1, false) && !Truth(c.in)
		return ifElse(missing, c.argOr(0, stringNode("")), c.in)
	}}
	return table{
		"default": fallback, "d": fallback,
		"mandatory": {"msg!", func(c *call) *yaml.Node {
			failUnless(isDefined(c.in), "%s", c.stringArg(0, "the mandatory variable "+strconv.Quote(c.in.Value)+
				" is not defined"))
			return c.in
		}},
		"ternary": {"true_val false_val none_val?", func(c *call) *yaml.Node {
			return ifElse(value.IsNull(c.in) && c.hasArg(2), c.args[2], c.requiredArg(ifElse(Truth(c.in), 0, 1)))
		}},
		"bool": boolBuiltin("", func(c *call) bool {
			return slices.Contains([]string{"true", "yes", "on", "1"}, strings.ToLower(c.input())) ||
				isNumber(c.in) && floatOf(c.in) == 1
		}),
		"type_debug": stringBuiltin("", func(c *call) string { return typeName(c.in) }),
		"int":        {"default base", toInt}, "float": {"default", toFloat}, "round": {"precision method", roundFilter},
		"abs": {"", func(c *call) *yaml.Node {
			return c.evalArithmetic(ifElse(floatOf(c.in) < 0, "-", "+"), value.Int(0), c.in)
		}},
		"pow": {"y", func(c *call) *yaml.Node { return floatNode(math.Pow(floatOf(c.in), floatOf(c.requiredArg(0)))) }},
		"root": {"base", func(c *call) *yaml.Node {
			return floatNode(math.Pow(floatOf(c.in), 1/floatOf(c.argOr(0, value.Int(2)))))
		}},
		"log": {"base", func(c *call) *yaml.Node {
			x, base := floatOf(c.in), floatOf(c.argOr(0, floatNode(math.E)))
			near := math.Round(math.Log10(x))
			return floatNode(ifElse(base == 10 && math.Pow(10, near) == x, near, math.Log(x)/math.Log(base)))
		}},
		"human_to_bytes": {"default_unit", humanToBytes}, "human_readable": stringBuiltin("isbits unit", humanReadable),
		"random": {"start step seed", randomFilter}, "shuffle": {"seed", shuffleFilter},
		"filesizeformat": stringBuiltin("binary", formatFileSize),
	}
}

func isDefined(v *yaml.Node) bool { return v.Tag != tagUndefined && v.Anchor != markNoElse }

func toFloat(c *call) *yaml.Node {
	if isNumber(c.in) {
		return floatNode(floatOf(c.in))
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(c.in.Value), 64)
	if err != nil {
		return c.argOr(0, ifElse(c.name == "int", value.Int(0), floatNode(0)))
	}
	return floatNode(f)
}

func toInt(c *call) *yaml.Node {
	base := c.intArg(1, 10)
	failUnless(base >= 0 && base <= 36 && base != 1 && len(c.in.Value) < maxBits,
		"the int filter cannot parse the string in the given base")
	prefix := map[int]string{2: "0b", 8: "0o", 16: "0x"}[base]
	digits := strings.TrimPrefix(strings.ToLower(strings.TrimSpace(c.in.Value)), prefix)
	if i, ok := new(big.Int).SetString(digits, ifElse(isNumber(c.in), 10, base)); ok {
		return bigIntNode(i)
	}
	if f := toFloat(c); f != c.args[0] {
		return bigIntNode(bigOf(f))
	}
	return c.args[0]
}

func roundFilter(c *call) *yaml.Node {
	x, precision, method := floatOf(c.in), min(c.intArg(0, 0), 300), c.stringArg(1, "common")
	scale := math.Pow10(precision)
	if method != "common" {
		failUnless(method == "ceil" ||
			method == "floor", `the method of the round filter must be "common", "ceil" or "floor"`)
		return floatNode(ifElse(method == "ceil", math.Ceil, math.Floor)(x*scale) / scale)
	}
	if precision < 0 {
		x = math.RoundToEven(x*scale) / scale
	}
	result := floatNode(must(strconv.ParseFloat(strconv.FormatFloat(x, 'f', max(precision, 0), 64), 64)))
	return ifElse(isInteger(c.in), bigIntNode(bigOf(result)), result)
}

func humanToBytes(c *call) *yaml.Node {
	found := humanSize.FindStringSubmatch(c.input())
	failUnless(found != nil, "human_to_bytes requires a size such as 512M or 1.5 GB")
	unit := strings.ToUpper(found[2] + c.stringArg(0, "") + "B")[:1]
	size := math.Ldexp(must(strconv.ParseFloat(found[1], 64)), 10*max(0, strings.Index(units, unit)))
	return bigIntNode(bigOf(floatNode(math.RoundToEven(size))))
}

func humanReadable(c *call) string {
	size, at := floatOf(c.in), strings.Index(units, strings.ToUpper(c.stringArg(1, "?")))
	if at < 0 {
		_, exponent := math.Frexp(size)
		at = min(max(exponent-1, 0)/10, len(units)-1)
	}
	unit := ifElse(c.boolArg(0, false), []string{"bits", "b"}, []string{"Bytes", "B"})
	return strconv.FormatFloat(math.Ldexp(size, -10*at), 'f', 2, 64) + " " + ifElse(at == 0, unit[0], units[at:at+1]+
		unit[1])
}

func formatFileSize(c *call) string {
	size, binary := must(strconv.ParseFloat(c.input(), 64)), c.boolArg(0, false)
	base, at := ifElse(binary, 1024.0, 1000), 0
	for ; size >= base && at < len(units)-1; at++ {
		size /= base
	}
	if at == 0 {
		return strconv.Itoa(int(size)) + ifElse(size == 1, " Byte", " Bytes")
	}
	unit := strings.Replace(units[at:at+1]+ifElse(binary, "iB", "B"), "KB", "kB", 1)
	return strconv.FormatFloat(size, 'f', 1, 64) + " " + unit
}

func shuffleFilter(c *call) *yaml.Node {
	all, below := itemsOf(c.in), rand.IntN
	if Truth(c.args[0]) {
		below = seededRandom(c.args[0])
	}
	for at := len(all) - 1; at > 0; at-- {
		other := below(at + 1)
		all[at], all[other] = all[other], all[at]
	}
	return value.List(all...)
}

func randomFilter(c *call) *yaml.Node {
	below := rand.IntN
	if c.hasArg(2) {
		below = seededRandom(c.args[2])
	}
	if !isInteger(c.in) {
		all := itemsOf(c.in)
		failUnless(len(all) > 0, "the random filter cannot choose from an empty list")
		return all[below(len(all))]
	}
	start, step := c.intArg(0, 0), max(1, c.intArg(1, 1))
	count := (intOf(c.in) - start + step - 1) / step
	failUnless(count > 0 && count < math.MaxUint32, "the random filter needs a range of 1 to 2**32 numbers")
	return value.Int(start + step*below(count))
}

// seededRandom reproduces the draws of Python's Mersenne Twister, so that a cron job keeps the random minute that
// Ansible chose for it.
func seededRandom(seed *yaml.Node) func(int) int {
	const size = 624
	sum := sha512.Sum512([]byte(seed.Value))
	number := new(big.Int).SetBytes(append([]byte(seed.Value), sum[:]...))
	if isInteger(seed) {
		number.Abs(bigOf(seed))
	}
	failUnless(number.BitLen() <= maxBits, "the seed is too long")
	var key []uint32
	for ; len(key) == 0 || number.Sign() > 0; number.Rsh(number, 32) {
		key = append(key, uint32(new(big.Int).And(number, big.NewInt(math.MaxUint32)).Uint64()))
	}
	state, at := [size]uint32{19650218}, 1
	for i := 1; i < size; i++ {
		state[i] = 1812433253*(state[i-1]^state[i-1]>>30) + uint32(i)
	}
	for i := range 2*size - 1 {
		add := ifElse(i < size, key[i%len(key)]+uint32(i%len(key)), -uint32(at))
		state[at] = state[at] ^ (state[at-1]^state[at-1]>>30)*ifElse[uint32](i < size, 1664525, 1566083941) + add
		if at++; at == size {
			state[0], at = state[size-1], 1
		}
	}
	state[0] = 1 << 31
	i := -1
	return func(count int) int {
		for {
			i = (i + 1) % size
			y := state[i]&(1<<31) | state[(i+1)%size]&(1<<31-1)
			state[i] = state[(i+397)%size] ^ y>>1 ^ (y&1)*0x9908b0df
			y = state[i] ^ state[i]>>11
			y ^= y << 7 & 0x9d2c5680
			y ^= y << 15 & 0xefc60000
			if drawn := int((y ^ y>>18) >> (32 - bits.Len(uint(count)))); drawn < count {
				return drawn
			}
		}
	}
}
