// Serializes records with Confluent's serializers until standard input ends, and prints each as its topic and its value in
// hexadecimal. Every tenth round has new schemas.
//
// usage: validation.js serializers URL,URL...
const sr = require('@confluentinc/schemaregistry')
const { create, createFileRegistry } = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema } = require('@bufbuild/protobuf/wkt')
const { setTimeout } = require('timers/promises')

// The schemas of Avro and JSON are derived from the values.
function writers(url, version) {
	const client = new sr.SchemaRegistryClient({ baseURLs: [url], maxRetries: 0 })
	const serializer = format => new sr[format + 'Serializer'](client, sr.SerdeType.VALUE, { autoRegisterSchemas: true })
	const value = { city: 'Köln', price: 19.99, lines: [{ count: 2, gift: true }], ['since' + version]: 1 }
	const field = [{ name: 'city', jsonName: 'city', number: version, type: 9, label: 1 }]
	const file = create(FileDescriptorProtoSchema, { name: 'order.proto', syntax: 'proto3', messageType: [{ name: 'Key' }, { name: 'Order', field }] })
	const order = createFileRegistry(file, () => undefined).getMessage('Order')
	const protobuf = serializer('Protobuf')
	protobuf.registry.add(order)
	return [['node-avro', serializer('Avro'), value], ['node-json', serializer('Json'), value], ['node-protobuf', protobuf, create(order, { city: 'Köln' })]]
}

async function main() {
	const urls = process.argv[3].split(',')
	process.stdin.resume()
	for (let version = 1; !process.stdin.readableEnded; version++) {
		const all = writers(urls[version % urls.length], version)
		try {
			for (let round = 0; round < 10; round++) {
				await setTimeout(50)
				for (const [topic, serializer, value] of all) {
					console.log(topic, (await serializer.serialize(topic, value)).toString('hex'))
				}
			}
		} catch (e) {
			console.error('trying the next broker:', e.message)
		}
	}
}

main().catch(e => {
	console.error(e)
	process.exit(1)
})
