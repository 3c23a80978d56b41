package jsoncheck

import (
	"regexp/syntax"
	"slices"
	"unicode/utf8"
)

const (
	// mostInstructions bounds one pattern, and mostProgramBytes all patterns of a schema.
	mostInstructions = 5000
	mostProgramBytes = 8 << 20
)

// programSize estimates a pattern's program before it is compiled. Results beyond the limits are not exact.
func programSize(tree *syntax.Regexp) (instructions, bytes int) {
	const instructionBytes, boundBytes = 128, 6
	instructions = 1
	if tree.Op == syntax.OpLiteral {
		instructions = len(tree.Rune)
	}
	bytes = instructionBytes*instructions + boundBytes*len(tree.Rune)
	for _, sub := range tree.Sub {
		subInstructions, subBytes := programSize(sub)
		instructions += subInstructions
		bytes += subBytes
	}
	if tree.Op == syntax.OpRepeat {
		times := max(tree.Min, tree.Max, 1)
		instructions *= times
		bytes *= times
	}
	return min(instructions, mostInstructions+1), min(bytes, mostProgramBytes+1)
}

// width bounds the instructions that a match can visit at one position of any text. For usual patterns, such as that of an e-mail
// address, this is far less than the whole program. width explores the sets of instructions that can be active together, and takes
// assertions such as $ for true.
func (c *compiler) width(program *syntax.Prog) (widest int) {
	// One pattern must leave effort for the others.
	const mostEffort, worthExploring = 1 << 20, 64
	spent := 0
	start := []uint32{uint32(program.Start)}
	var restart []uint32
	if program.StartCond()&syntax.EmptyBeginText == 0 {
		restart = start
	}
	if !c.effort.Spend(utf8.RuneSelf * len(program.Inst)) {
		return len(program.Inst)
	}
	characters := distinctCharacters(program)
	first := activeFrom(program, start)
	known := map[string]bool{first: true}
	for open := []string{first}; len(open) > 0; open = open[1:] {
		widest = max(widest, utf8.RuneCountInString(open[0]))
		for _, character := range characters {
			entries := slices.Clone(restart)
			for _, pc := range open[0] {
				if instruction := &program.Inst[pc]; mayConsume(instruction, character) {
					entries = append(entries, instruction.Out)
				}
			}
			next := activeFrom(program, entries)
			size := utf8.RuneCountInString(next)
			effort := len(open[0]) + size*size
			spent += effort
			if size > worthExploring || spent > mostEffort || !c.effort.Spend(effort) {
				return len(program.Inst)
			}
			if !known[next] {
				known[next] = true
				open = append(open, next)
			}
		}
	}
	return widest
}

// activeFrom returns the instructions that some entries lead to without a character. The set is a string, so that it can be a map's key.
func activeFrom(program *syntax.Prog, entries []uint32) string {
	var active []rune
	for ; len(entries) > 0; entries = entries[1:] {
		if slices.Contains(active, rune(entries[0])) {
			continue
		}
		active = append(active, rune(entries[0]))
		switch instruction := &program.Inst[entries[0]]; instruction.Op {
		case syntax.InstAlt, syntax.InstAltMatch:
			entries = append(entries, instruction.Out, instruction.Arg)
		case syntax.InstCapture, syntax.InstEmptyWidth, syntax.InstNop:
			entries = append(entries, instruction.Out)
		}
	}
	slices.Sort(active)
	return string(active)
}

// beyondASCII stands for all characters beyond ASCII at once.
const beyondASCII = utf8.RuneSelf

func mayConsume(instruction *syntax.Inst, character rune) bool {
	switch {
	case len(instruction.Rune) == 0:
		return false
	case character == beyondASCII:
		return instruction.Rune[len(instruction.Rune)-1] >= beyondASCII || syntax.Flags(instruction.Arg)&syntax.FoldCase != 0
	}
	return instruction.MatchRune(character)
}

// distinctCharacters returns one character of each group that the program treats alike.
func distinctCharacters(program *syntax.Prog) (characters []rune) {
	known := map[string]bool{}
	for character := range rune(beyondASCII + 1) {
		var consumers []rune
		for pc := range program.Inst {
			if mayConsume(&program.Inst[pc], character) {
				consumers = append(consumers, rune(pc))
			}
		}
		if !known[string(consumers)] {
			known[string(consumers)] = true
			characters = append(characters, character)
		}
	}
	return characters
}
