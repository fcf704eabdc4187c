// Prints what programs can use of the installed package, one fact per line, for client/tests/test_surface.py.
// The argument is the file with its declarations.

import assert from 'node:assert/strict';
import * as iso from 'isotherm-client';
import ts from 'typescript';

const [file = ''] = process.argv.slice(2);
const program = ts.createProgram([file], { strict: true, module: ts.ModuleKind.NodeNext, types: ['node'] });
const checker = program.getTypeChecker();

/** The union of a mapped type is sorted, as in `whole`. */
const shown = (type: ts.Type) =>
  checker
    .typeToString(type, undefined, ts.TypeFormatFlags.NoTruncation)
    .replace(/(?<=\]: )[^;{}]+(?=; \})/g, (union) => union.split(' | ').sort().join(' | '));
const alternatives = (type: ts.Type) => (type.isUnion() ? type.types : [type]);
/** Sorted, because the compiler orders a union by when it first saw each type. */
const whole = (type: ts.Type) => alternatives(type).map(shown).sort().join(' | ');
const isOwn = (symbol: ts.Symbol) => symbol.declarations?.[0]?.getSourceFile().fileName.includes('/isotherm-client/');
const membersOf = (type: ts.Type) => type.getProperties().filter((one) => isOwn(one) && !one.name.startsWith('#'));
const isRequired = (symbol: ts.Symbol) => !(symbol.flags & ts.SymbolFlags.Optional);
const requires = (name: string, all: ts.Symbol[]) => `${name}: requires (${all.map((one) => one.name).join(', ')})`;

/** Each alternative and each option gets a line, so that an argument can come to take more. */
function* ofArgument(name: string, type: ts.Type): Generator<string> {
  for (const one of alternatives(checker.getBaseConstraintOfType(type) ?? type)) {
    const options = membersOf(one);
    if (options.length === 0 || options.some(isRequired)) yield `${name} takes ${shown(one)}`;
    else for (const option of options) yield* ofArgument(`${name} option ${option.name}`, checker.getTypeOfSymbol(option));
  }
}

function* ofFunction(name: string, signature: ts.Signature): Generator<string> {
  const { parameters } = signature;
  const needed = parameters.filter((one) => !checker.isOptionalParameter(one.valueDeclaration as ts.ParameterDeclaration));
  yield requires(name, needed);
  for (const [at, one] of parameters.entries()) yield* ofArgument(`${name}: argument ${at}`, checker.getTypeOfSymbol(one));
  yield `${name}: returns ${whole(signature.getReturnType())}`;
}

function* ofValue(name: string, type: ts.Type): Generator<string> {
  const signatures = type.getCallSignatures();
  if (signatures.length === 0) yield `${name}: is ${whole(type)}`;
  for (const signature of signatures) yield* ofFunction(name, signature);
}

function* ofType(name: string, type: ts.Type): Generator<string> {
  yield `${name}: type`;
  if (type.isUnion()) {
    for (const one of type.types) yield `${name}: includes ${shown(one)}`;
  } else if (name !== 'Operation' && name !== 'Write') {
    // The fields of those two are not for programs.
    for (const base of type.isClass() ? checker.getBaseTypes(type) : []) yield `${name}: extends ${shown(base)}`;
    for (const member of membersOf(type)) yield* ofValue(`${name}.${member.name}`, checker.getTypeOfSymbol(member));
  }
}

/** `values` is the module at run time, which lacks what is exported only as a type. */
function* ofModule(prefix: string, module: ts.Symbol, values: Record<string, unknown>): Generator<string> {
  for (const exported of checker.getExportsOfModule(module)) {
    const [name, value] = [prefix + exported.name, values[exported.name]];
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & ts.SymbolFlags.Type) {
      yield* prefix ? [`${name}: type`] : ofType(name, checker.getDeclaredTypeOfSymbol(symbol));
    }
    if (value === undefined) continue;
    const type = checker.getTypeOfSymbol(symbol);
    if (symbol.flags & ts.SymbolFlags.Module) yield* ofModule(`${name}.`, symbol, value as Record<string, unknown>);
    else if (symbol.flags & ts.SymbolFlags.Function) yield* ofValue(name, type);
    else if (symbol.flags & ts.SymbolFlags.Variable) yield `${name}: is ${shown(type)}`;
    else for (const signature of type.getConstructSignatures()) yield* ofFunction(`new ${name}`, signature);
  }
}

const source = program.getSourceFile(file);
const index = source && checker.getSymbolAtLocation(source);
assert.ok(index, `${file} is no module`);
console.log([...ofModule('', index, iso)].join('\n'));
