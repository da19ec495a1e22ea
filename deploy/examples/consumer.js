#!/usr/bin/env node
// A member of two shared groups. It processes one message at a time and
// acknowledges it when the work is done. If the program dies, its unacknowledged
// messages go to another member.
//
//     consumer.js mqtt://127.0.0.1:1883 worker-1       (npm: mqtt 4 or 5)
'use strict'
const mqtt = require('mqtt')

const FILTERS = ['$queue/jobs', '$share/mail/orders/+']

// Replace this. In the example, the payload is a duration in seconds.
function work (seconds) {
  return new Promise(resolve => setTimeout(resolve, 1000 * Number(seconds)))
}

const [url, clientId] = process.argv.slice(2)
const client = mqtt.connect(url, {
  clientId,
  clean: false,
  keepalive: 600 // must exceed the longest job: nothing is read during one
})

client.on('connect', () => client.subscribe(FILTERS, { qos: 1 }))
client.on('error', error => console.log('failed', error.message))

// The library acknowledges when `done` is called. Its event 'message' comes
// before that, and cannot wait.
client.handleMessage = async (packet, done) => {
  const what = `${packet.topic} ${packet.payload}`
  console.log('begin', what)
  await work(packet.payload)
  console.log('done', what)
  done()
}
