// Reads the records of python/languages.py with Confluent's deserializers, knowing no schema. Then writes the same values with
// schemas that it registers itself.
//
// usage: languages.js URL
const sr = require('@confluentinc/schemaregistry')
const assert = require('assert')
const fs = require('fs')

async function main() {
	const client = new sr.SchemaRegistryClient({ baseURLs: [process.argv[2]] })
	const records = JSON.parse(fs.readFileSync(0, 'utf8'))
	const written = {}
	for (const [topic, format] of [['avro', 'Avro'], ['json', 'Json'], ['protobuf', 'Protobuf']]) {
		const reader = new sr[format + 'Deserializer'](client, sr.SerdeType.VALUE, {})
		const writer = new sr[format + 'Serializer'](client, sr.SerdeType.VALUE, { autoRegisterSchemas: true })
		const value = await reader.deserialize(topic, Buffer.from(records[topic], 'hex'))
		assert.strictEqual((value.labels ?? value).city, 'Köln')
		if (format === 'Protobuf') {
			const file = await reader.toFileDesc(client, await client.getLatestSchemaMetadata('protobuf-value', 'serialized'))
			const paid = file.messages[0].nestedMessages.find(m => m.name === 'Paid')
			writer.registry.add(file.messages[0])
			writer.registry.add(paid)
			written.nested = (await writer.serialize('node-nested', { $typeName: paid.typeName, cents: 5 })).toString('hex')
		}
		written[topic] = (await writer.serialize('node-' + topic, { ...value })).toString('hex')
	}
	console.log(JSON.stringify(written))
}

main().catch(e => {
	console.error(e)
	process.exit(1)
})
