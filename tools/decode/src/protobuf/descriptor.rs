//! Links a Protobuf schema with its references and the files that registries take for granted.
//!
//! The linker sees only what decides the encoding. Options, services and extensions are dropped, so their
//! imports need not exist. Each file sees all files before it, so imports cannot form a cycle.

use super::{NESTING_MAX, implicit, text};
use crate::Source;
use crate::schema::NAME_SIZE_MAX;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, MessageOptions};
use prost_reflect::{DescriptorPool, FileDescriptor};
use std::collections::BTreeSet;

const DEFINITIONS_MAX: usize = 20_000;
/// These are always linked, so that an `Any` can hold them and a schema cannot redefine them.
const WELL_KNOWN: [&str; 7] = ["any", "duration", "empty", "field_mask", "struct", "timestamp", "wrappers"];

#[derive(Default)]
struct Linker {
    pool: DescriptorPool,
    definition_count: usize,
}

pub fn link(text: &str, references: &[Source]) -> Result<FileDescriptor, String> {
    let mut linker = Linker::default();
    for name in WELL_KNOWN {
        linker.import(&format!("google/protobuf/{name}.proto"))?;
    }
    for source in references {
        if linker.pool.get_file_by_name(&source.name).is_none() {
            linker.add(&source.name, text::parse(&source.text)?)?;
        }
    }
    let root = text::parse(text)?;
    // A schema that only re-exports one file stands for that file.
    if let ([], [name], [0]) = (&root.message_type[..], &root.dependency[..], &root.public_dependency[..]) {
        linker.import(name)?;
        return linker.pool.get_file_by_name(name).ok_or_else(|| format!("its import {name:?} is missing"));
    }
    // A record may itself be of a well-known type.
    let first = root.message_type.first().filter(|_| root.package() == "google.protobuf");
    match first.and_then(|it| linker.pool.get_message_by_name(&format!("google.protobuf.{}", it.name()))) {
        Some(known) => Ok(known.parent_file()),
        None => linker.add("<schema>", root),
    }
}

/// The pool keeps two descriptors of each definition, and several copies of its full name.
pub fn size_bytes(pool: &DescriptorPool) -> usize {
    let size = |scope: &str, members: usize| (1 + members) * (1024 + 4 * scope.len());
    let messages = pool.all_messages().map(|it| size(it.full_name(), it.fields().len() + it.oneofs().len()));
    let enums = pool.all_enums().map(|it| size(it.full_name(), it.values().len()));
    let files = pool.files().map(|it| 3 * it.file_descriptor_proto().encoded_len());
    messages.chain(enums).chain(files).sum()
}

impl Linker {
    /// Adds the built-in file of this name, if there is one.
    fn import(&mut self, name: &str) -> Result<(), String> {
        if self.pool.get_file_by_name(name).is_some() {
            return Ok(());
        }
        if let Some(file) = DescriptorPool::global().get_file_by_name(name) {
            self.add(name, file.file_descriptor_proto().clone())?;
        } else if let Some(text) = implicit::text(name) {
            self.add(name, text::parse(&text)?)?;
        }
        Ok(())
    }

    fn add(&mut self, name: &str, mut file: FileDescriptorProto) -> Result<FileDescriptor, String> {
        if !matches!(file.syntax(), "" | "proto2" | "proto3") {
            return Err("only proto2 and proto3 are supported".into());
        }
        file.dependency.iter().try_for_each(|import| self.import(import))?;
        // The linker re-encodes `map_entry`, the only option that it sees, with the pool's own definition of
        // this message. It panics if that changes the wire type.
        if file.package() == "google.protobuf" {
            let options = file.message_type.iter_mut().filter(|it| it.name() == "MessageOptions");
            options.for_each(|it| it.field.clear());
        }
        let mut scope_size = 0;
        if !file.package().is_empty() {
            scope_size = file.package().split('.').try_fold(0, |size, part| self.define(size, part))?;
        }
        file.message_type.iter_mut().try_for_each(|it| self.strip_message(it, scope_size, 1))?;
        file.enum_type.iter_mut().try_for_each(|it| self.strip_enum(it, scope_size))?;
        let stripped = FileDescriptorProto {
            name: Some(name.to_owned()),
            dependency: self.pool.files().map(|it| it.name().to_owned()).collect(),
            package: file.package,
            message_type: file.message_type,
            enum_type: file.enum_type,
            syntax: file.syntax.filter(|syntax| !syntax.is_empty()),
            ..FileDescriptorProto::default()
        };
        self.pool.add_file_descriptor_proto(stripped).map_err(|error| error.to_string())?;
        self.pool.get_file_by_name(name).ok_or_else(|| format!("{name} is not linked"))
    }

    fn strip_message(
        &mut self,
        message: &mut DescriptorProto,
        scope_size: usize,
        depth: usize,
    ) -> Result<(), String> {
        if depth > NESTING_MAX {
            return Err("its definitions are nested too deeply".into());
        }
        let scope_size = self.define(scope_size, message.name())?;
        let entry = MessageOptions { map_entry: Some(true), ..MessageOptions::default() };
        message.options = message.options.as_ref().is_some_and(is_map_entry).then_some(entry);
        (message.extension, message.extension_range) = Default::default();
        (message.reserved_name, message.reserved_range) = Default::default();
        for field in &mut message.field {
            self.define(scope_size, field.name())?;
            field.options = None;
            field.default_value = None;
            field.extendee = None;
        }
        for oneof in &mut message.oneof_decl {
            self.define(scope_size, oneof.name())?;
            oneof.options = None;
        }
        message.enum_type.iter_mut().try_for_each(|it| self.strip_enum(it, scope_size))?;
        message.nested_type.iter_mut().try_for_each(|it| self.strip_message(it, scope_size, depth + 1))
    }

    fn strip_enum(&mut self, values: &mut EnumDescriptorProto, scope_size: usize) -> Result<(), String> {
        self.define(scope_size, values.name())?;
        (values.options, values.reserved_name, values.reserved_range) = Default::default();
        // Of aliases, the first name is printed.
        let mut numbers = BTreeSet::new();
        values.value.retain(|value| numbers.insert(value.number()));
        for value in &mut values.value {
            self.define(scope_size, value.name())?;
            value.options = None;
        }
        Ok(())
    }

    /// Counts a definition, and returns the size of its full name.
    fn define(&mut self, scope_size: usize, name: &str) -> Result<usize, &'static str> {
        self.definition_count += 1;
        let size = scope_size + 1 + name.len();
        if self.definition_count > DEFINITIONS_MAX {
            Err("it has too many definitions")
        } else if size > NAME_SIZE_MAX {
            Err("a name is too long")
        } else if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
            Err("a name is not an identifier")
        } else {
            Ok(size)
        }
    }
}

/// A registry that prints a descriptor as text may spell a map out, with `option map_entry = true`.
fn is_map_entry(options: &MessageOptions) -> bool {
    let mut set = options.uninterpreted_option.iter().filter(|option| option.identifier_value() == "true");
    options.map_entry()
        || set.any(|option| matches!(&option.name[..], [name] if name.name_part == "map_entry"))
}
