"""Changes of a file's metadata that also change its number of copies.

The number is a part of each chunk's key (:mod:`gostore.store.api.chunk_keys`), so such a change is an ordinary write:
an intent, the chunks under their new keys, and one commit of the header. Until that commit the file is unchanged, and
afterwards a collection removes the old chunks.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from gostore.common.errors import BadRequest, Corrupt, IsADirectory, Unavailable
from gostore.store.api.keyvalue import Write
from gostore.store.fs.attributes import Condition
from gostore.store.fs.cluster_interfaces import has_had_failure
from gostore.store.fs.header import Chunk, Header, check
from gostore.store.fs.namespace.sharding import ENTRIES, entry_key
from gostore.store.fs.namespace.transactions import ClientRequest
from gostore.store.fs.ops.chunk_buffer import chunk_of
from gostore.store.fs.ops.renames import ChunkReservation, announcing
from gostore.store.fs.ops.write_path import WriterContext, explain_missing_chunk


class ReplicaChange:
    """One change of the file ``path``. Its new header is ``make(header)``, in which every version names its number.

    ``restored`` is the number of the earlier version whose content becomes the newest, or 0. ``progress`` is the share
    of the work that is done, from 0 to 1.
    """

    def __init__(self, context: WriterContext, path: str, make: Callable[[Header], Header], restored: int = 0) -> None:
        self._context = context
        self._make = make
        self._restored = restored
        self.path = path
        self.progress = 0.0

    async def run(self, condition: Condition, request: ClientRequest | None) -> Header:
        """Store the chunks that the new header lacks, commit it, and return it. The errors are those of a write."""
        tree = self._context.tree
        names = tree.parts(self.path)
        if not names:
            raise BadRequest("the root has no attributes")

        async def attempt(reserved: ChunkReservation) -> tuple[Header, Header]:
            reserved.attempts += 1
            entry = await tree.entry(names)
            assert entry.header is not None, "entry() raises"
            check(condition, entry.header.path, entry.header)
            header = self._make(entry.header)
            if header.is_directory:
                raise IsADirectory(f"{header.path} is a directory; give the number of copies to each of its files")
            if request is not None:
                request.file_ids = [entry.header.file_id]
            try:
                header = await self._store(header, entry.directory_id, reserved)
            except (Unavailable, Corrupt) as error:
                raise await explain_missing_chunk(self._context, entry.header, error, self._restored) from None
            write = Write("set", ENTRIES, entry_key(entry.directory_id, names[-1]), header.to_value())
            reads, _ = await tree.guard(entry, names)
            more_reads, writes = await reserved.consume(header)
            await tree.transactions.commit_entry(write.key, [*reads, *more_reads], [write, *writes], request)
            return header, entry.header

        async def change(reserved: ChunkReservation) -> tuple[Header, Header]:
            new, old = await tree.retry_change(lambda: attempt(reserved), names, starts_slowly=True)
            if reserved.intent is not None:
                await self._context.intents.confirm_committed(reserved.intent, new)
            return new, old

        await tree.ready()
        new, old = await announcing(self._context, change)
        if not set(old.referenced()) <= set(new.referenced()):
            self._context.collector.release(old.referenced(), new)
        return new

    async def _store(self, header: Header, directory_id: str, reserved: ChunkReservation) -> Header:
        """Give each version's content the number of copies in its attributes, and return the resulting header."""
        replicas = self._context.replicas
        size = self._context.config.chunk_size_bytes
        sources: dict[Chunk, Chunk] = {}  # each new chunk, with the existing one that has its bytes
        pieces: dict[Chunk, bytes] = {}  # the new chunks of contents that were inline
        versions = []
        for version in (header, *header.past):
            content, number = version.content, version.attributes.replicas
            assert content is not None, "it is a file"
            if number is not None:
                await self._context.cls.allow_file_replicas()
            if number is not None and content.inline:
                blocks = [content.inline[low : low + size] for low in range(0, content.size, size)]
                chunks = tuple(chunk_of(block).with_replicas(number) for block in blocks)
                pieces.update(zip(chunks, blocks, strict=True))
                content = replace(content, inline=None, chunks=chunks)
            content, changed = content.with_replicas(number)
            sources |= changed
            versions.append(replace(version, content=content))
        # A version that a failure has destroyed must not replace the present one.
        reused = versions[0].chunks if self._restored and has_had_failure(self._context.cls) else ()
        # After a conflict, only the chunks that the other writer has added remain to be stored.
        new = await reserved.announce(directory_id, dict.fromkeys([*pieces, *sources, *reused]))
        copied = reserved.intent.sources if reserved.intent is not None else {}
        await replicas.store([(chunk, pieces[chunk]) for chunk in new if chunk in pieces])
        await replicas.duplicate({chunk: sources[chunk] for chunk in new if chunk in sources}, copied, self._advance)
        await replicas.hold(chunk for chunk in new if chunk not in pieces and chunk not in sources)
        reserved.keys.update(dict.fromkeys(chunk.key for chunk in new))
        return replace(versions[0], past=tuple(versions[1:]))

    def _advance(self, progress: float) -> None:
        self.progress = max(self.progress, progress)
