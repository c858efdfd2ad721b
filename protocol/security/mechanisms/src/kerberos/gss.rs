//! MIT Kerberos's GSS-API (RFC 2744), loaded at run time so that neither the build nor a node without
//! Kerberos needs it.
//!
//! Invariants:
//! - every handle has one owner, which releases it once;
//! - a [`Context`] may be dropped on any thread, a shard's included: another thread releases it.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};

type Handle = *mut c_void;
type Minor = *mut u32;

#[repr(C)]
struct Buffer {
    len: usize,
    bytes: *mut c_void,
}

#[repr(C)]
struct Oid {
    len: u32,
    bytes: *const u8,
}

/// `gss_OID_set_desc` and `gss_key_value_set_desc` differ in the type of the count.
#[repr(C)]
struct List<Count, T> {
    count: Count,
    items: *const T,
}

const KRB5: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02";
const PRINCIPAL_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01";
const HOST_BASED_NAME: &[u8] = b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04";
const CONTINUE_NEEDED: u32 = 1;
const ERRORS: u32 = 0xffff_0000;
const MUTUAL: u32 = 2;
const SEQUENCE: u32 = 8;
const INTEGRITY: u32 = 32;
const ANONYMOUS: u32 = 64;

macro_rules! functions {
    ($($name:ident($($argument:ty),*);)*) => {
        pub struct Library {
            $($name: unsafe extern "C" fn(Minor, $($argument),*) -> u32,)*
            releases: Sender<Established>,
        }

        impl Library {
            fn bind(library: Handle, releases: Sender<Established>) -> Result<Self, String> {
                Ok(Self { releases, $($name: {
                    // SAFETY: the library is open, and the name ends with a zero.
                    let symbol = unsafe { libc::dlsym(library, concat!(stringify!($name), "\0").as_ptr().cast()) };
                    if symbol.is_null() {
                        return Err(concat!("libgssapi_krb5.so.2 lacks ", stringify!($name)).into());
                    }
                    // SAFETY: the signature is that of gssapi.h, and the library is never closed.
                    unsafe { std::mem::transmute::<Handle, unsafe extern "C" fn(Minor, $($argument),*) -> u32>(symbol) }
                },)* })
            }
        }
    };
}

functions! {
    gss_import_name(*const Buffer, *const Oid, *mut Handle);
    gss_canonicalize_name(Handle, *const Oid, *mut Handle);
    gss_display_name(Handle, *mut Buffer, Handle);
    gss_acquire_cred_from(Handle, u32, *const List<usize, Oid>, c_int, *const List<u32, [*const c_char; 2]>, *mut Handle, Handle, Handle);
    gss_accept_sec_context(*mut Handle, Handle, *const Buffer, Handle, *mut Handle, Handle, *mut Buffer, *mut u32, Handle, Handle);
    gss_init_sec_context(Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *const Buffer, Handle, *mut Buffer, Handle, Handle);
    gss_wrap(Handle, c_int, u32, *const Buffer, Handle, *mut Buffer);
    gss_unwrap(Handle, *const Buffer, *mut Buffer, Handle, Handle);
    gss_display_status(u32, c_int, *const Oid, *mut u32, *mut Buffer);
    gss_release_buffer(*mut Buffer);
    gss_release_name(*mut Handle);
    gss_release_cred(*mut Handle);
    gss_delete_sec_context(*mut Handle, *mut Buffer);
}

/// A name or a credential, with the function that releases it.
struct Owned(Handle, unsafe extern "C" fn(Minor, *mut Handle) -> u32);

pub struct Credential(Owned);

#[derive(Clone, Copy)]
pub enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// A GSS security context, with the credential and the target name that it was created from.
struct Established {
    handle: Handle,
    credential: Credential,
    target: Option<Owned>,
}

// SAFETY: MIT Kerberos lets a handle move between threads, as long as one uses it at a time.
unsafe impl Send for Established {}

/// A GSS security context. The inner value is `None` only during `drop`.
pub struct Context(&'static Library, Option<Established>);

pub fn library() -> Result<&'static Library, String> {
    static LIBRARY: OnceLock<Result<Library, String>> = OnceLock::new();
    let load = || {
        // SAFETY: the name ends with a zero.
        let handle = unsafe { libc::dlopen(c"libgssapi_krb5.so.2".as_ptr(), libc::RTLD_NOW) };
        if handle.is_null() {
            return Err(
                "GSSAPI needs libgssapi_krb5.so.2: install libgssapi-krb5-2 (Debian) or krb5-libs (Red Hat)"
                    .into(),
            );
        }
        let (releases, released) = channel::<Established>();
        let library = Library::bind(handle, releases)?;
        let delete = library.gss_delete_sec_context;
        let release = move || {
            for mut context in released {
                // SAFETY: the handle is null or a context that nothing else refers to.
                unsafe { delete(&mut 0, &mut context.handle, null_mut()) };
            }
        };
        std::thread::Builder::new()
            .name("gssapi".into())
            .spawn(release)
            .map_err(|error| error.to_string())?;
        Ok(library)
    };
    LIBRARY.get_or_init(load).as_ref().map_err(String::clone)
}

impl Library {
    /// The default realm, which applies to a principal name that has no realm.
    pub fn default_realm(&self) -> Option<String> {
        let name = self.name("x", PRINCIPAL_NAME).ok()?;
        let mut full = Owned(null_mut(), self.gss_release_name);
        // SAFETY: the name is valid, and the other pointers are to locals.
        self.call(|minor| unsafe { (self.gss_canonicalize_name)(minor, name.0, &oid(KRB5), &mut full.0) })
            .ok()?;
        Some(self.display(&full).ok()?.strip_prefix("x@")?.to_owned())
    }

    /// Acquires a credential from `store`, which has MIT's keys `keytab`, `client_keytab` and `ccache`. If no
    /// principal is given, any principal in the store is accepted.
    pub fn credential(
        &self,
        principal: Option<&str>,
        usage: Usage,
        store: &[(&CStr, &str)],
    ) -> Result<Credential, String> {
        let name = principal.map(|principal| self.name(principal, PRINCIPAL_NAME)).transpose()?;
        let values: Result<Vec<_>, _> = store.iter().map(|(_, value)| CString::new(*value)).collect();
        let values = values.map_err(|_| "a path contains a zero byte")?;
        let pairs: Vec<_> =
            store.iter().zip(&values).map(|((key, _), value)| [key.as_ptr(), value.as_ptr()]).collect();
        let list = List { count: pairs.len() as u32, items: pairs.as_ptr() };
        let mechanism = oid(KRB5);
        let store = if pairs.is_empty() { null() } else { &raw const list };
        let mechanisms = List { count: 1, items: &raw const mechanism };
        let name = name.as_ref().map_or(null_mut(), |name| name.0);
        let mut out = Owned(null_mut(), self.gss_release_cred);
        // SAFETY: all inputs outlive the call, and the null outputs are optional.
        self.call(|minor| unsafe {
            (self.gss_acquire_cred_from)(
                minor,
                name,
                u32::MAX,
                &mechanisms,
                usage as c_int,
                store,
                &mut out.0,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(Credential(out))
    }

    /// Takes a client's first token. Returns its principal, and the reply if it asked for mutual
    /// authentication.
    pub fn accept(
        &'static self,
        credential: Credential,
        token: &[u8],
    ) -> Result<(Context, String, Vec<u8>), String> {
        let mut context = Context(self, Some(Established { handle: null_mut(), credential, target: None }));
        let it = context.get();
        let mut client = Owned(null_mut(), self.gss_release_name);
        let mut flags = 0;
        // SAFETY: the credential is valid, the input outlives the call, and the null arguments are optional.
        let (major, reply) = self.output(|minor, out| unsafe {
            let credential = it.credential.0.0;
            let none = null_mut();
            (self.gss_accept_sec_context)(
                minor,
                &mut it.handle,
                credential,
                &input(token),
                none,
                &mut client.0,
                none,
                out,
                &mut flags,
                none,
                none,
            )
        })?;
        if major != 0 || flags & ANONYMOUS != 0 {
            return Err("the token is not a Kerberos ticket of a named client".into());
        }
        Ok((context, self.display(&client)?, reply))
    }

    /// A client's context for `service@host`.
    pub fn initiate(&'static self, credential: Credential, target: &str) -> Result<Context, String> {
        let target = Some(self.name(target, HOST_BASED_NAME)?);
        Ok(Context(self, Some(Established { handle: null_mut(), credential, target })))
    }

    fn name(&self, text: &str, kind: &'static [u8]) -> Result<Owned, String> {
        let mut name = Owned(null_mut(), self.gss_release_name);
        // SAFETY: the inputs outlive the call.
        self.call(|minor| unsafe {
            (self.gss_import_name)(minor, &input(text.as_bytes()), &oid(kind), &mut name.0)
        })?;
        Ok(name)
    }

    fn display(&self, name: &Owned) -> Result<String, String> {
        // SAFETY: the name is valid or null, which is an error; the type is an optional output.
        let (_, bytes) =
            self.output(|minor, out| unsafe { (self.gss_display_name)(minor, name.0, out, null_mut()) })?;
        String::from_utf8(bytes).map_err(|_| "the principal is not UTF-8".into())
    }

    /// Returns the major status, unless it is an error.
    fn call(&self, function: impl FnOnce(Minor) -> u32) -> Result<u32, String> {
        let mut minor = 0;
        let major = function(&mut minor);
        if major & ERRORS == 0 {
            return Ok(major);
        }
        let describe = |status, kind| {
            let mut text = input(&[]);
            // SAFETY: the pointers are to locals, and null stands for the default mechanism.
            unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &mut text) };
            format!("{:.300}", String::from_utf8_lossy(&self.take(text)))
        };
        // GSS_S_FAILURE has no meaning of its own: the minor status has the cause.
        Err(match (major >> 16, minor) {
            (_, 0) => describe(major, 1),
            (13, _) => describe(minor, 2),
            _ => format!("{}: {}", describe(major, 1), describe(minor, 2)),
        })
    }

    fn output(&self, function: impl FnOnce(Minor, *mut Buffer) -> u32) -> Result<(u32, Vec<u8>), String> {
        let mut buffer = input(&[]);
        let major = self.call(|minor| function(minor, &mut buffer));
        let bytes = self.take(buffer);
        Ok((major?, bytes))
    }

    /// Copies and releases a buffer that is empty or that the library has filled.
    fn take(&self, mut buffer: Buffer) -> Vec<u8> {
        if buffer.bytes.is_null() {
            return Vec::new();
        }
        // SAFETY: the library allocated `len` bytes there, and they are released after the copy.
        unsafe {
            let bytes = std::slice::from_raw_parts(buffer.bytes.cast::<u8>(), buffer.len).to_vec();
            (self.gss_release_buffer)(&mut 0, &mut buffer);
            bytes
        }
    }
}

impl Context {
    /// A client's step: the token to send, and whether the server has authenticated itself.
    pub fn step(&mut self, token: &[u8]) -> Result<(Vec<u8>, bool), String> {
        let library = self.0;
        let it = self.get();
        let none = null_mut();
        let credential = it.credential.0.0;
        let target = it.target.as_ref().map_or(none, |name| name.0);
        let flags = MUTUAL | SEQUENCE | INTEGRITY;
        // SAFETY: the handles are valid, the inputs outlive the call, and the null arguments are optional.
        let (major, token) = library.output(|minor, out| unsafe {
            (library.gss_init_sec_context)(
                minor,
                credential,
                &mut it.handle,
                target,
                &oid(KRB5),
                flags,
                0,
                none,
                &input(token),
                none,
                out,
                none,
                none,
            )
        })?;
        Ok((token, major & CONTINUE_NEEDED == 0))
    }

    /// Signs a message without encrypting it.
    pub fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, String> {
        let library = self.0;
        let handle = self.get().handle;
        // SAFETY: the context is valid, and the input outlives the call.
        Ok(library
            .output(|minor, out| unsafe {
                (library.gss_wrap)(minor, handle, 0, 0, &input(message), null_mut(), out)
            })?
            .1)
    }

    pub fn unwrap(&mut self, token: &[u8]) -> Result<Vec<u8>, String> {
        let library = self.0;
        let handle = self.get().handle;
        let none = null_mut();
        // SAFETY: the context is valid, and the input outlives the call.
        Ok(library
            .output(|minor, out| unsafe {
                (library.gss_unwrap)(minor, handle, &input(token), out, none, none)
            })?
            .1)
    }

    fn get(&mut self) -> &mut Established {
        self.1.as_mut().expect("only drop takes it")
    }
}

impl Drop for Context {
    fn drop(&mut self) {
        if let Some(context) = self.1.take() {
            let _ = self.0.releases.send(context);
        }
    }
}

impl Drop for Owned {
    fn drop(&mut self) {
        if !self.0.is_null() {
            // SAFETY: the handle came from the library, and this is its only owner.
            unsafe { (self.1)(&mut 0, &mut self.0) };
        }
    }
}

/// The library does not write to an input.
fn input(bytes: &[u8]) -> Buffer {
    Buffer {
        len: bytes.len(),
        bytes: if bytes.is_empty() { null_mut() } else { bytes.as_ptr().cast_mut().cast() },
    }
}

fn oid(bytes: &'static [u8]) -> Oid {
    Oid { len: bytes.len() as u32, bytes: bytes.as_ptr() }
}
